---
- name: Note that the cluster has run
  ansible.builtin.copy:
    content: "This cluster has run, so the playbooks let an empty node only join it. Remove this file to create a new, empty cluster.\n"
    dest: "{{ millrace_secure_path }}/founded"
    mode: "0600"
  delegate_to: localhost
  vars:
    ansible_become: false
  throttle: 1
