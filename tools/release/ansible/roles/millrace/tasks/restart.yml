---
# systemd refuses to start a unit that has failed too often.
- name: Forget the earlier failures of the service # noqa: command-instead-of-module
  ansible.builtin.command: systemctl reset-failed millrace
  changed_when: false
  failed_when: false

# systemd carries out the whole restart, even if Ansible is interrupted.
- name: Restart the service
  ansible.builtin.systemd:
    name: millrace
    state: restarted
    no_block: true
