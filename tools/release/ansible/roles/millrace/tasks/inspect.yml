---
# Finds each host's identity and state, and refuses whatever would turn one node into another. It changes nothing.
- name: Find the nodes in the secure directory
  millrace.cluster.identities:
    dir: "{{ millrace_secure_path }}"
    addresses: "{{ millrace_addresses }}"
  delegate_to: localhost
  vars:
    ansible_become: false
  run_once: true
  register: millrace_identities

- name: Inspect the node
  millrace.cluster.node_info:
    log_dirs: "{{ millrace_log_dirs }}"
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
