---
- name: Inspect the host
  ansible.builtin.import_tasks: inspect.yml

# A host that is left out might have a node, whose authority would then not be the new one.
- name: Refuse to create a cluster without all of its hosts
  ansible.builtin.assert:
    quiet: true
    that: ansible_play_hosts | length == groups[millrace_group] | length
    fail_msg: "{{ millrace_secure_path }} has no authority, so this run would create a cluster. Run it without --limit."
  when: millrace_identities.authority == ""

- name: Create the certificates and configs of the new nodes
  millrace.cluster.identities:
    dir: "{{ millrace_secure_path }}"
    addresses: "{{ millrace_addresses }}"
    action: create
    voters: "{{ millrace_voters }}"
    aliases: "{{ millrace_aliases }}"
    validity: "{{ millrace_certificate_validity }}"
    program: "{{ millrace_program }}"
    package: "{{ millrace_package_path }}"
  delegate_to: localhost
  vars:
    ansible_become: false
  run_once: true
  register: millrace_identities

- name: Report a host that would get a node
  ansible.builtin.debug:
    msg: A run without --check would install and start a new node on this host.
  changed_when: true
  when: ansible_check_mode and millrace_node.authority == ""

- name: Install the node
  when: millrace_node.authority != "" or not ansible_check_mode
  block:
    - name: Set up and start the node
      ansible.builtin.import_tasks: set_up.yml
      when: not millrace_node.active

    - name: Check the machine
      ansible.builtin.import_tasks: doctor.yml

- name: Check the cluster
  ansible.builtin.import_tasks: check_cluster.yml
  when: not ansible_check_mode

- name: Repeat the findings of doctor that need attention now
  ansible.builtin.debug:
    msg: "{{ millrace_urgent_findings }}"
  vars:
    millrace_urgent_findings: "{{ millrace_doctor.stdout_lines | default([]) | select('search', '^  problem |on the root file system') | list }}"
  when: millrace_urgent_findings | length > 0

- name: Say how to use the cluster
  ansible.builtin.debug:
    msg:
      - export MILLRACE_PROFILE={{ millrace_profile_path | quote }}
      - millrace cluster status
      - To apply another package or changed configs to nodes that run, use the playbook millrace.cluster.upgrade.
  run_once: true
