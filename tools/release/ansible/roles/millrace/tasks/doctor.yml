---
- name: Apply the advice of doctor
  when: millrace_apply_doctor_advice | bool
  block:
    - name: Ask doctor for its advice
      ansible.builtin.command: /usr/bin/millrace doctor --json
      check_mode: false
      register: millrace_findings
      changed_when: false
      failed_when: not millrace_findings.stdout

    # The commands use sudo, which the host may not have, and which root does not need.
    - name: Change the settings of the kernel
      ansible.builtin.shell:
        cmd: |
          set -e -o pipefail
          sudo() { "$@"; }
          {{ item | join(' && ') }}
        executable: /bin/bash
      loop: "{{ millrace_findings.stdout | from_json | selectattr('automatic', 'defined') | map(attribute='fix') | unique | list }}"
      changed_when: true

# The exit status 1 means that doctor has found a problem, which the report shows.
- name: Run doctor
  ansible.builtin.command: /usr/bin/millrace doctor
  check_mode: false
  register: millrace_doctor
  changed_when: false
  failed_when: not millrace_doctor.stdout

- name: Show the report of doctor
  ansible.builtin.debug:
    msg: "{{ millrace_doctor.stdout_lines }}"
