---
- name: Raise the feature level
  ansible.builtin.command: /usr/bin/millrace cluster upgrade --json {{ '--dry-run' if ansible_check_mode else '--yes' }}
  check_mode: false
  run_once: true
  register: millrace_level
  changed_when: millrace_level.rc == 0 and (millrace_level.stdout | from_json).from != (millrace_level.stdout | from_json).to
  when: millrace_raise_feature_level | bool

- name: Ask for the state of the cluster
  ansible.builtin.command: /usr/bin/millrace cluster status
  check_mode: false
  run_once: true
  register: millrace_status
  changed_when: false
  failed_when: false

- name: Show the state of the cluster
  ansible.builtin.debug:
    msg: "{{ millrace_status.stdout_lines + millrace_status.stderr_lines }}"
  run_once: true
