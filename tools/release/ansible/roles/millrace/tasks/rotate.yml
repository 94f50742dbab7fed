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

- name: Copy the certificates
  ansible.builtin.import_tasks: certificates.yml

- name: Wait until the node presents the new certificate
  millrace.cluster.node_info:
    address: "{{ millrace_own_address }}"
  register: millrace_rotated_node
  until: millrace_rotated_node.presents_certificate
  retries: 30
  delay: 2
  when: millrace_node.active and not ansible_check_mode
