---
- name: Configure the node
  ansible.builtin.import_tasks: configure.yml

- name: Restart the node
  when: millrace_outdated | bool
  block:
    - name: Wait until the cluster can do without the node
      millrace.cluster.admin:
        command:
          - cluster
          - can-stop
          - "{{ millrace_identity.id | string }}"
          - --wait={{ 0 if ansible_check_mode else millrace_wait_seconds }}s
          - --accept-outage={{ millrace_accept_outage | bool | lower }}
        profile: "{{ millrace_profile_path }}"
        addresses: "{{ millrace_addresses }}"
        program: "{{ millrace_program }}"
        package: "{{ millrace_package_path }}"
      delegate_to: localhost
      vars:
        ansible_become: false

    # systemd carries out the whole restart, even if Ansible is interrupted.
    - name: Restart the service
      ansible.builtin.systemd:
        name: millrace
        state: restarted
        no_block: true

# This also waits for a node that an interrupted run has restarted.
- name: Wait for the node
  ansible.builtin.import_tasks: await.yml
