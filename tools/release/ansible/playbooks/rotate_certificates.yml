---
# Gives each node a new key and certificate. A running node loads them by itself, and keeps its connections.
- name: Inspect the hosts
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

- name: Rotate the certificate of one node at a time
  hosts: "{{ millrace_group | default('millrace') }}"
  become: true
  gather_facts: false
  strategy: linear
  any_errors_fatal: true
  serial: 1
  tasks:
    - name: Rotate the certificate
      ansible.builtin.import_role:
        name: millrace.cluster.millrace
        tasks_from: rotate
