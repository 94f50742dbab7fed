---
# For nodes that do not run. They all start together, because the first voters wait for each other.
- name: Refuse to start the only node without its data
  ansible.builtin.assert:
    quiet: true
    that: not millrace_joins | bool or millrace_addresses | length > 1 or millrace_node.finds_data
    fail_msg: >-
      The cluster has run before, but its only node has no data. Mount its disk.
      To create a new, empty cluster instead, remove {{ millrace_secure_path }}/founded.

- name: Configure the node
  ansible.builtin.import_tasks: configure.yml

# The node may have become ready since it was inspected, and must then be left alone, so one command checks the state and acts on it.
# A node that is still starting with the right files is left to finish. systemd refuses to start a unit that has failed too often.
- name: Start the node
  ansible.builtin.shell:
    cmd: |
      state=$(systemctl show millrace --property=SubState --value)
      if [ "$state" = running ] || { [ "$state" = start ] && [ {{ millrace_outdated | bool | lower }} = false ]; }; then exit 0; fi
      systemctl reset-failed millrace
      systemctl restart --no-block millrace && echo started
  register: millrace_start
  changed_when: millrace_start.stdout == "started"

- name: Report a node that would be started
  ansible.builtin.debug:
    msg: A run without --check would start this node.
  changed_when: true
  when: ansible_check_mode

- name: Wait for the node
  ansible.builtin.import_tasks: await.yml

- name: Note that the cluster exists
  ansible.builtin.import_tasks: note_founding.yml
  when: not ansible_check_mode
