---
# Puts the package and all files in place. A running node is not affected until it restarts.
- name: Check that the package exists
  ansible.builtin.assert:
    quiet: true
    that: millrace_package_path is file and millrace_package_path is search('[.](deb|rpm)$')
    fail_msg: Set millrace_package to a deb or an rpm from `make dist`. There is none at {{ millrace_package_path }}.

- name: Copy the package
  ansible.builtin.copy:
    src: "{{ millrace_package_path }}"
    dest: /var/cache/millrace{{ millrace_package_path | splitext | last }}
    mode: "0644"
  diff: false
  register: millrace_package_copy

- name: Install the package
  millrace.cluster.package:
    path: /var/cache/millrace{{ millrace_package_path | splitext | last }}
  register: millrace_package_installation
  when: not (ansible_check_mode and millrace_package_copy.changed)

# An existing certificate stays, because the secure directory may be an old backup.
- name: Create the directories and the certificate files
  millrace.cluster.node_files:
    log_dirs: "{{ millrace_all_log_dirs }}"
    key_store: "{{ lookup('ansible.builtin.file', millrace_identity.dir ~ '/node.pem', rstrip=false) }}"
    authority: "{{ lookup('ansible.builtin.file', millrace_identity.dir ~ '/ca.pem', rstrip=false) }}"

- name: Write the environment of the service
  ansible.builtin.template:
    src: environment.j2
    dest: /etc/millrace/environment
    mode: "0600"
  diff: false
  register: millrace_environment_file

- name: Create the directory for the unit's settings
  ansible.builtin.file:
    path: /etc/systemd/system/millrace.service.d
    state: directory
    mode: "0755"

- name: Write the unit's settings
  ansible.builtin.template:
    src: ansible.conf.j2
    dest: /etc/systemd/system/millrace.service.d/ansible.conf
    mode: "0644"
  register: millrace_unit_file

# This is no handler, because an interrupted run would lose it.
- name: Let systemd read the unit
  ansible.builtin.systemd:
    daemon_reload: true

- name: Write the config, and let Millrace check it
  millrace.cluster.config:
    content: "{{ lookup('ansible.builtin.file', millrace_identity.dir ~ '/server.properties') | millrace.cluster.with_configs(millrace_added_configs) }}"
    keep_edits: "{{ millrace_node.in_use and not millrace_overwrite_edits | bool }}"
  register: millrace_config_file

- name: Enable the service
  ansible.builtin.systemd:
    name: millrace
    enabled: true

- name: Inspect the node again
  millrace.cluster.node_info:
    address: "{{ millrace_own_address }}"
  register: millrace_configured_node

- name: Decide whether the node needs a restart
  ansible.builtin.set_fact:
    millrace_outdated: >-
      {{ millrace_configured_node.outdated or ansible_check_mode and
         [millrace_package_copy, millrace_package_installation, millrace_environment_file, millrace_unit_file, millrace_config_file]
         | select('changed') | list | length > 0 }}
