---
- name: Check the cluster
  ansible.builtin.import_tasks: check_cluster.yml
  when: not ansible_check_mode

# The node's own program knows the highest level of the installed version.
- name: Raise the feature level
  ansible.builtin.command: /usr/bin/millrace cluster upgrade --json {{ '--dry-run' if ansible_check_mode else '--yes' }}
  check_mode: false
  run_once: true
  register: millrace_level
  changed_when: millrace_level.rc == 0 and (millrace_level.stdout | from_json).from != (millrace_level.stdout | from_json).to
  when: millrace_raise_feature_level | bool
