---
# Finds each host's identity and state, and refuses whatever would turn one node into another. It changes no host.
- name: Check the variables that may hold secrets
  block:
    # Ansible's message about a mistake in such a variable would show all of its values.
    - name: Evaluate the variables
      ansible.builtin.set_fact:
        millrace_config_names: "{{ millrace_config | dict2items | map(attribute='key') | list }}"
        millrace_variables_are_valid: "{{ [millrace_config, millrace_environment] | to_json | length > 0 }}"
      no_log: true
  rescue:
    - name: Stop because of a mistake in the variables
      ansible.builtin.fail:
        msg: millrace_config or millrace_environment is no mapping, or uses an undefined variable. The details are hidden, as they may have secrets.

- name: Refuse log dirs among the configs
  ansible.builtin.assert:
    quiet: true
    that: "'log.dirs' not in millrace_config_names and 'log.dir' not in millrace_config_names"
    fail_msg: Set the log dirs with millrace_log_dirs, and not in millrace_config, so that the playbooks can create and check them.

- name: Find the nodes in the secure directory
  millrace.cluster.identities:
    dir: "{{ millrace_secure_path }}"
    addresses: "{{ millrace_addresses }}"
  delegate_to: localhost
  vars:
    ansible_become: false
  run_once: true
  register: millrace_identities

- name: Refuse to run beside another playbook
  ansible.builtin.set_fact:
    millrace_has_lock: "{{ lookup('millrace.cluster.lock', millrace_secure_path ~ '/playbook.lock') }}"
  run_once: true
  when: millrace_identities.authority != "" and not ansible_check_mode

- name: Inspect the node
  millrace.cluster.node_info:
    address: "{{ millrace_own_address }}"
    listens_at_address: "{{ 'listeners' not in millrace_config_names }}"
    log_dirs: "{{ millrace_all_log_dirs }}"
  register: millrace_node

- name: Refuse a host that belongs to another cluster
  ansible.builtin.assert:
    quiet: true
    that: millrace_node.authority == millrace_identities.authority
    fail_msg: >-
      This host has a node whose /var/lib/millrace/ca.pem is missing, or is not the one in {{ millrace_secure_path }}.
      Set millrace_secure_dir to the directory with which its cluster was created.
      The playbooks manage only clusters from `millrace security init`.
  when: millrace_node.in_use or millrace_node.authority != ""

- name: Refuse to change the ID or the address of a node
  ansible.builtin.assert:
    quiet: true
    that: millrace_node.id == (millrace_identity.id | default(none))
    fail_msg: >-
      This host has node {{ millrace_node.id }}, but {{ millrace_secure_path }} has no node with that ID
      at the address {{ millrace_own_address }}. Set millrace_address to the address with which the node was created.
  when: millrace_node.in_use

- name: Note that the cluster exists
  ansible.builtin.import_tasks: note_founding.yml
  when: millrace_node.active and not millrace_identities.founded

# The hosts whose nodes do not run must see that note too, so that an empty node joins the cluster.
- name: Read the secure directory again
  millrace.cluster.identities:
    dir: "{{ millrace_secure_path }}"
    addresses: "{{ millrace_addresses }}"
  delegate_to: localhost
  vars:
    ansible_become: false
  run_once: true
  register: millrace_identities
