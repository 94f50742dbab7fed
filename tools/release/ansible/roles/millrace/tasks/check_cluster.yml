---
- name: Check that the cluster is healthy
  millrace.cluster.admin:
    command: [cluster, status]
    profile: "{{ millrace_profile_path }}"
    addresses: "{{ millrace_addresses }}"
    program: "{{ millrace_program }}"
    package: "{{ millrace_package_path }}"
  delegate_to: localhost
  vars:
    ansible_become: false
  run_once: true
  register: millrace_status
  until: millrace_status is succeeded
  retries: 10
  delay: 3

- name: Show the state of the cluster
  ansible.builtin.debug:
    msg: "{{ millrace_status.stdout_lines }}"
  run_once: true
