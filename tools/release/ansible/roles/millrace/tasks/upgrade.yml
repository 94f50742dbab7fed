---
- name: Configure the node
  ansible.builtin.import_tasks: configure.yml

- name: Restart the node
  when: millrace_outdated | bool
  block:
    - name: Wait until the cluster can do without the node
      ansible.builtin.command:
        argv:
          - "{{ millrace_configured_node.can_stop_program }}"
          - cluster
          - can-stop
          - "{{ millrace_identity.id }}"
          - --wait={{ 0 if ansible_check_mode else millrace_wait_seconds }}s
          - --accept-outage={{ millrace_accept_outage | bool | lower }}
      changed_when: false
      check_mode: false
      # With --check, the package that has the command may not be installed yet.
      when: millrace_configured_node.active and millrace_configured_node.can_stop_program != ""

    - name: Refuse to restart a node without that check
      ansible.builtin.assert:
        quiet: true
        that: millrace_configured_node.can_stop_program != ""
        fail_msg: Only Millrace 1.2 and later can tell whether a node may stop. Upgrade the package, or restart the nodes by hand.
      when: millrace_configured_node.active and not ansible_check_mode

    - name: Restart the service
      ansible.builtin.import_tasks: restart.yml

# This also waits for a node that an interrupted run has restarted.
- name: Wait for the node
  ansible.builtin.import_tasks: await.yml
