---
# Applies the package and the configs. Stopped nodes come first, because no running node may stop while they are missing.
- name: Bring back the nodes that do not run
  hosts: "{{ millrace_group | default('millrace') }}"
  become: true
  gather_facts: false
  strategy: linear
  any_errors_fatal: true
  tasks:
    - name: Inspect the hosts
      ansible.builtin.import_role:
        name: millrace.cluster.millrace
        tasks_from: inspect_installed
    - name: Set up and start the node
      ansible.builtin.import_role:
        name: millrace.cluster.millrace
        tasks_from: set_up
      when: not millrace_node.active

- name: Upgrade one node at a time
  hosts: "{{ millrace_group | default('millrace') }}"
  become: true
  gather_facts: false
  strategy: linear
  any_errors_fatal: true
  serial: 1
  tasks:
    - name: Upgrade the node
      ansible.builtin.import_role:
        name: millrace.cluster.millrace
        tasks_from: upgrade

- name: Finish the upgrade
  hosts: "{{ millrace_group | default('millrace') }}"
  become: true
  gather_facts: false
  strategy: linear
  any_errors_fatal: true
  tasks:
    - name: Finish the upgrade
      ansible.builtin.import_role:
        name: millrace.cluster.millrace
        tasks_from: finish_upgrade
