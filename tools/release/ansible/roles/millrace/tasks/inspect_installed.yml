---
- name: Inspect the host
  ansible.builtin.import_tasks: inspect.yml

- name: Refuse a host that has no node yet
  ansible.builtin.assert:
    quiet: true
    that: millrace_node.authority != ""
    fail_msg: This host has no node yet. Run the playbook millrace.cluster.install first.
