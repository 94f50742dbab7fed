---
- name: Issue a new key and certificate
  millrace.cluster.identities:
    dir: "{{ millrace_secure_path }}"
    addresses: ["{{ millrace_own_address }}"]
    action: renew
    validity: "{{ millrace_certificate_validity }}"
    program: "{{ millrace_program }}"
    package: "{{ millrace_package_path }}"
  delegate_to: localhost
  vars:
    ansible_become: false

- name: Replace the node's key and certificate
  millrace.cluster.node_files:
    key_store: "{{ lookup('ansible.builtin.file', millrace_identity.dir ~ '/node.pem', rstrip=false) }}"
    authority: "{{ lookup('ansible.builtin.file', millrace_identity.dir ~ '/ca.pem', rstrip=false) }}"
    replace: true

- name: Wait until the node presents the new certificate
  millrace.cluster.node_info:
    address: "{{ millrace_own_address }}"
    ask_certificate: true
  register: millrace_rotated_node
  until: millrace_rotated_node.presents_certificate
  retries: 30
  delay: 2
  when: millrace_node.active and not ansible_check_mode
