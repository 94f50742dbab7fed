---
- name: Wait until the node is back
  when: not ansible_check_mode
  block:
    # This joins the start that is in progress, and fails as soon as that does. A node waits for the other nodes without a limit.
    - name: Wait until the service has started
      ansible.builtin.command: timeout {{ millrace_wait_seconds }} systemctl start millrace
      changed_when: false

    - name: Wait until the node's replicas are in sync
      ansible.builtin.command: /usr/bin/millrace ready --in-sync
      changed_when: false
      register: millrace_ready
      until: millrace_ready.rc == 0
      retries: "{{ [millrace_wait_seconds | int // 2, 1] | max }}"
      delay: 2

  rescue:
    - name: Read the node's log
      ansible.builtin.command: journalctl --unit millrace --lines 20 --no-pager --output cat
      changed_when: false
      register: millrace_journal

    - name: Stop, because the node is not back
      ansible.builtin.fail:
        msg: >-
          {{ ['The node has not come back, so no further node is touched.',
              'Correct the cause, or set the previous package or configs in the inventory, and run the playbook again.',
              'If the node runs but does not catch up, change only this node first, with --limit ' ~ inventory_hostname ~ '.',
              'The log of the node ends with these lines:'] + millrace_journal.stdout_lines }}
