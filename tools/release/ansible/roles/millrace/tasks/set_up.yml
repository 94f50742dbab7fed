---
# For nodes that do not run. They all start together, because the first voters wait for each other.
- name: Refuse to start the only node without its data
  ansible.builtin.assert:
    quiet: true
    that: not millrace_joins | bool or millrace_addresses | length > 1
    fail_msg: >-
      The cluster has run before, but its only node has no data. Mount its disk.
      To create a new, empty cluster instead, remove {{ millrace_secure_path }}/founded.

- name: Configure the node
  ansible.builtin.import_tasks: configure.yml

# A node that is still recovering its logs with the right files is left to finish.
- name: Start the node
  ansible.builtin.import_tasks: restart.yml
  when: millrace_outdated | bool or not millrace_configured_node.starting

- name: Wait for the node
  ansible.builtin.import_tasks: await.yml

- name: Note that the cluster exists
  ansible.builtin.import_tasks: note_founding.yml
  when: not ansible_check_mode
