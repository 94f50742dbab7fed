---
- name: Copy the authority's certificate and the node's key
  ansible.builtin.copy:
    src: "{{ millrace_identity.dir }}/{{ item }}"
    dest: /var/lib/millrace/{{ item }}
    owner: millrace
    group: millrace
    mode: "0600"
  diff: false
  loop: [node.pem, ca.pem]
