---
# For nodes that do not run. They all start together, because the first voters wait for each other.
- name: Configure the node
  ansible.builtin.import_tasks: configure.yml

# A node that is still recovering its logs with the right files is left to finish.
- name: Start the node
  ansible.builtin.import_tasks: restart.yml
  when: millrace_outdated | bool or not millrace_configured_node.starting

- name: Wait for the node
  ansible.builtin.import_tasks: await.yml
