---
# Creates the cluster, or adds the hosts that are new. It changes nothing on a node that runs, except by the advice of doctor.
- name: Install Millrace
  hosts: "{{ millrace_group | default('millrace') }}"
  become: true
  gather_facts: false
  strategy: linear
  any_errors_fatal: true
  tasks:
    - name: Install the nodes that do not run
      ansible.builtin.import_role:
        name: millrace.cluster.millrace
        tasks_from: install
