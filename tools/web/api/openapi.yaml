openapi: 3.1.0
info:
  title: Millrace HTTP API
  version: "1"
  description: |
    Produce, consume and inspect a Millrace cluster without a Kafka client. Any node serves the whole cluster, and the
    caller's ACLs and quotas apply. An unknown query parameter is an error. Later releases may add fields to responses.
servers:
  - url: /
security:
  - {}
  - password: []
  - token: []
tags:
  - name: records
  - name: queues
  - name: topics
  - name: groups
  - name: cluster
  - name: security

paths:
  /v1/topics/{topic}/records:
    parameters:
      - $ref: "#/components/parameters/topic"
    post:
      operationId: produce
      tags: [records]
      summary: Write a batch of records
      description: Needs Write on the topic. The body has at most 8 MiB and 10,000 records.
      parameters:
        - $ref: "#/components/parameters/key"
        - $ref: "#/components/parameters/keySchema"
        - $ref: "#/components/parameters/keyMessage"
        - $ref: "#/components/parameters/valueSchema"
        - $ref: "#/components/parameters/valueMessage"
        - $ref: "#/components/parameters/toPartition"
        - $ref: "#/components/parameters/delay"
        - $ref: "#/components/parameters/deliverAt"
        - $ref: "#/components/parameters/cron"
        - $ref: "#/components/parameters/ttl"
        - $ref: "#/components/parameters/priority"
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [records]
              additionalProperties: false
              properties:
                records: {type: array, minItems: 1, maxItems: 10000, items: {$ref: "#/components/schemas/NewRecord"}}
            example: {records: [{key: alice, value: {page: /pricing}}]}
          application/x-ndjson:
            schema: {type: string, description: One NewRecord on each line.}
            example: '{"key": "alice", "value": "signed in"}'
      responses:
        "200": {$ref: "#/components/responses/Produced"}
        default: {$ref: "#/components/responses/NotProduced"}
    get:
      operationId: consume
      tags: [records]
      summary: Read a page of records, or wait for one
      description: Needs Read on the topic. A page ends after about 1 MiB. Without `from`, reading begins at the start.
      parameters:
        - $ref: "#/components/parameters/from"
        - $ref: "#/components/parameters/fromPartitions"
        - $ref: "#/components/parameters/cursor"
        - $ref: "#/components/parameters/fromGroup"
        - $ref: "#/components/parameters/searchRecords"
        - $ref: "#/components/parameters/text"
        - $ref: "#/components/parameters/where"
        - $ref: "#/components/parameters/isolation"
        - $ref: "#/components/parameters/encoding"
        - $ref: "#/components/parameters/decode"
        - $ref: "#/components/parameters/recordLimit"
        - $ref: "#/components/parameters/wait"
      responses:
        "200":
          description: The records, in offset order within each partition.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Page"}
        default: {$ref: "#/components/responses/Error"}

  /v1/topics/{topic}/raw:
    parameters:
      - $ref: "#/components/parameters/topic"
    post:
      operationId: produceRaw
      tags: [records]
      summary: Write the body as one record
      description: Needs Write on the topic. The Content-Type becomes the record's header `content-type`.
      parameters:
        - $ref: "#/components/parameters/key"
        - $ref: "#/components/parameters/keyHeader"
        - $ref: "#/components/parameters/header"
        - $ref: "#/components/parameters/toPartition"
        - $ref: "#/components/parameters/delay"
        - $ref: "#/components/parameters/deliverAt"
        - $ref: "#/components/parameters/cron"
        - $ref: "#/components/parameters/ttl"
        - $ref: "#/components/parameters/priority"
      requestBody:
        content:
          "*/*":
            schema: {type: string, format: binary}
      responses:
        "200": {$ref: "#/components/responses/Produced"}
        default: {$ref: "#/components/responses/NotProduced"}

  /v1/topics/{topic}/events:
    parameters:
      - $ref: "#/components/parameters/topic"
    get:
      operationId: streamRecords
      tags: [records]
      summary: Receive records as server-sent events
      description: |
        Needs Read on the topic. Without `from`, reading begins at the end. The data of an unnamed event is a Record, and
        its ID is a cursor. An event `deleted` counts offsets that were removed before they were read. An event `failure`
        has an Error and ends the stream. A stream also ends after ten minutes; reconnect with Last-Event-ID.
      parameters:
        - $ref: "#/components/parameters/from"
        - $ref: "#/components/parameters/fromPartitions"
        - $ref: "#/components/parameters/cursor"
        - $ref: "#/components/parameters/fromGroup"
        - $ref: "#/components/parameters/searchRecords"
        - $ref: "#/components/parameters/text"
        - $ref: "#/components/parameters/where"
        - $ref: "#/components/parameters/isolation"
        - $ref: "#/components/parameters/encoding"
        - $ref: "#/components/parameters/decode"
        - {name: Last-Event-ID, in: header, schema: {type: string}, description: Replaces the cursor.}
      responses:
        "200":
          description: The stream.
          content:
            text/event-stream:
              schema: {type: string}
        default: {$ref: "#/components/responses/Error"}

  /v1/topics/{topic}/waiting:
    parameters:
      - $ref: "#/components/parameters/topic"
    get:
      operationId: listWaiting
      tags: [queues]
      summary: List the delayed and recurring messages that wait
      description: Needs Read on the topic.
      parameters:
        - $ref: "#/components/parameters/fromPartitions"
        - $ref: "#/components/parameters/pageCursor"
        - $ref: "#/components/parameters/waitingLimit"
        - $ref: "#/components/parameters/encoding"
        - $ref: "#/components/parameters/decode"
      responses:
        "200":
          description: One page, the earliest message first.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/WaitingPage"}
        default: {$ref: "#/components/responses/Error"}

  /v1/topics/{topic}/waiting/{partition}/{offset}:
    parameters:
      - $ref: "#/components/parameters/topic"
      - $ref: "#/components/parameters/partition"
      - $ref: "#/components/parameters/offset"
    delete:
      operationId: cancelWaiting
      tags: [queues]
      summary: Cancel the waiting message that was produced at an offset
      description: Needs Delete on the topic. 409 ALREADY_RELEASED and 404 NOT_WAITING say that nothing was cancelled.
      responses:
        "204": {description: The message is not released any more.}
        default: {$ref: "#/components/responses/Error"}

  /v1/topics/{topic}/lookup:
    parameters:
      - $ref: "#/components/parameters/topic"
    get:
      operationId: lookUp
      tags: [queues]
      summary: Find records by their key or headers
      description: Needs Read on the topic. Give a key, headers or both. A page may be empty and still have a cursor.
      parameters:
        - $ref: "#/components/parameters/withKey"
        - $ref: "#/components/parameters/withHeaders"
        - $ref: "#/components/parameters/fromPartitions"
        - $ref: "#/components/parameters/pageCursor"
        - $ref: "#/components/parameters/foundLimit"
        - $ref: "#/components/parameters/encoding"
        - $ref: "#/components/parameters/decode"
      responses:
        "200":
          description: One page, the newest record first.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/FoundPage"}
        default: {$ref: "#/components/responses/Error"}

  /v1/topics/{topic}/trace/{partition}/{offset}:
    parameters:
      - $ref: "#/components/parameters/topic"
      - $ref: "#/components/parameters/partition"
      - $ref: "#/components/parameters/offset"
    get:
      operationId: trace
      tags: [queues]
      summary: Tell what has become of a record
      description: Needs Read on the topic. It covers the groups that the caller may describe.
      parameters:
        - $ref: "#/components/parameters/encoding"
        - $ref: "#/components/parameters/decode"
      responses:
        "200":
          description: The story of the record.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Story"}
        default: {$ref: "#/components/responses/Error"}

  /v1/topics/{topic}/redrive:
    parameters:
      - $ref: "#/components/parameters/topic"
    post:
      operationId: redrive
      tags: [queues]
      summary: Send the dead letters of this topic back to where they came from
      description: |
        Needs Read on this topic and on the group millrace-redrive.TOPIC, and Write on the source topics. Every group of a
        source topic gets the records again. A request works for about ten seconds; repeat it while `more` is true.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                topic: {type: string, description: Only the dead letters that came from this topic.}
                group: {type: string, description: Only the dead letters of this share group.}
                letters: {$ref: "#/components/schemas/Letters"}
                count: {type: integer, format: int64, minimum: 1, description: The most records to send.}
                skip: {type: boolean, description: "Succeed even if some dead letters cannot be sent back. They are listed and kept."}
                dry_run: {type: boolean}
            example: {dry_run: true}
      responses:
        "200":
          description: What was sent.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Redriven"}
        default:
          description: An error. If the run had started, the fields of Redriven say what it sent before.
          content:
            application/json:
              schema:
                type: object
                required: [error]
                properties:
                  error: {$ref: "#/components/schemas/Error"}

  /v1/queues/{name}/dead-letters:
    parameters:
      - $ref: "#/components/parameters/workQueue"
    get:
      operationId: listDeadLetters
      tags: [queues]
      summary: List the dead letters that have been neither sent back nor discarded
      description: Needs Read on the dead-letter topic, and Describe on the group millrace-redrive.DEAD-LETTER-TOPIC.
      parameters:
        - $ref: "#/components/parameters/pageCursor"
        - $ref: "#/components/parameters/letterLimit"
        - $ref: "#/components/parameters/encoding"
        - $ref: "#/components/parameters/decode"
      responses:
        "200":
          description: One page, in the order of partition and offset. It may be empty and still have a cursor.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/DeadLetterPage"}
        default: {$ref: "#/components/responses/Error"}

  /v1/queues/{name}/dead-letters/{partition}/{offset}:
    parameters:
      - $ref: "#/components/parameters/workQueue"
      - $ref: "#/components/parameters/partition"
      - $ref: "#/components/parameters/offset"
    delete:
      operationId: discardDeadLetter
      tags: [queues]
      summary: Discard a dead letter
      description: |
        Needs Read on the dead-letter topic and on the group millrace-redrive.DEAD-LETTER-TOPIC. 404 NO_DEAD_LETTER and
        409 TOO_MANY_RANGES say that nothing was discarded.
      responses:
        "204": {description: The dead letter is no longer listed or sent back.}
        default: {$ref: "#/components/responses/Error"}

  /v1/queues/{name}/redrive:
    parameters:
      - $ref: "#/components/parameters/workQueue"
    post:
      operationId: redriveQueue
      tags: [queues]
      summary: Send dead letters back to the queue
      description: |
        Needs Read on the dead-letter topic and on the group millrace-redrive.DEAD-LETTER-TOPIC, and Write on the queue's
        topic. A request works for about ten seconds; repeat it while `more` is true.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                letters: {$ref: "#/components/schemas/Letters"}
                count: {type: integer, format: int64, minimum: 1, description: The most jobs to send.}
                skip: {type: boolean, description: "Succeed even if some dead letters cannot be sent back. They are listed and kept."}
                dry_run: {type: boolean}
            example: {dry_run: true}
      responses:
        "200":
          description: What was sent.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Redriven"}
        default:
          description: An error. If the run had started, the fields of Redriven say what it sent before.
          content:
            application/json:
              schema:
                type: object
                required: [error]
                properties:
                  error: {$ref: "#/components/schemas/Error"}

  /v1/topics:
    get:
      operationId: listTopics
      tags: [topics]
      summary: List the topics that the caller may describe
      parameters:
        - $ref: "#/components/parameters/searchNames"
        - $ref: "#/components/parameters/after"
        - $ref: "#/components/parameters/nameLimit"
        - $ref: "#/components/parameters/internal"
      responses:
        "200":
          description: One page, sorted by name.
          content:
            application/json:
              schema:
                type: object
                required: [topics]
                properties:
                  topics: {type: array, items: {$ref: "#/components/schemas/TopicSummary"}}
                  next: {$ref: "#/components/schemas/Next"}
        default: {$ref: "#/components/responses/Error"}
    post:
      operationId: createTopic
      tags: [topics]
      summary: Create a topic
      description: Needs Create on the topic or the cluster. The brokers have defaults for all but the name.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [name]
              additionalProperties: false
              properties:
                name: {$ref: "#/components/schemas/TopicName"}
                partitions: {type: integer, format: int32, minimum: 1}
                replicas: {type: integer, minimum: 1, maximum: 32767}
                configs: {type: object, additionalProperties: {type: string}, description: Values may have units.}
            example: {name: activity, partitions: 3, configs: {retention.ms: 7d}}
      responses:
        "201":
          description: The topic exists.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/TopicSummary"}
        default: {$ref: "#/components/responses/Error"}

  /v1/topics/{topic}/configs:
    parameters:
      - $ref: "#/components/parameters/topic"
    get:
      operationId: listTopicConfigs
      tags: [topics]
      summary: List the configs of a topic
      description: Needs DescribeConfigs on the topic.
      responses:
        "200":
          description: All configs, sorted by name.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Configs"}
        default: {$ref: "#/components/responses/Error"}
    patch:
      operationId: alterTopicConfigs
      tags: [topics]
      summary: Change some configs of a topic
      description: Needs AlterConfigs on the topic. It applies all changes or none. 409 LOSS_NOT_ACCEPTED asks for `accept_loss`.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/ConfigChanges"}
      responses:
        "200":
          description: All configs after the change.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Configs"}
        default: {$ref: "#/components/responses/Error"}

  /v1/topics/{topic}:
    parameters:
      - $ref: "#/components/parameters/topic"
    get:
      operationId: describeTopic
      tags: [topics]
      summary: Describe the partitions of a topic
      description: Needs Describe on the topic. Of the queue settings, only the features are shown without DescribeConfigs.
      parameters:
        - $ref: "#/components/parameters/skip"
        - $ref: "#/components/parameters/itemLimit"
      responses:
        "200":
          description: The topic.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Topic"}
        default: {$ref: "#/components/responses/Error"}
    delete:
      operationId: deleteTopic
      tags: [topics]
      summary: Delete a topic with its records
      description: Needs Delete on the topic.
      responses:
        "204": {description: The topic is deleted.}
        default: {$ref: "#/components/responses/Error"}

  /v1/queues/{name}/receive:
    parameters:
      - $ref: "#/components/parameters/workQueue"
    post:
      operationId: receiveJobs
      tags: [queues]
      summary: Lock and return jobs
      description: |
        Needs Read on the topic and on the group that have the queue's name. Returns as soon as there is a job. Each job must be
        accepted, released or rejected by the same user before its lock ends, on any node.
      parameters:
        - $ref: "#/components/parameters/maxJobs"
        - $ref: "#/components/parameters/wait"
        - $ref: "#/components/parameters/encoding"
        - $ref: "#/components/parameters/decode"
      responses:
        "200":
          description: The jobs, or none if the wait has passed.
          content:
            application/json:
              schema:
                type: object
                required: [jobs]
                properties:
                  jobs: {type: array, items: {$ref: "#/components/schemas/Job"}}
        default: {$ref: "#/components/responses/Error"}

  /v1/queues/{name}/accept:
    parameters:
      - $ref: "#/components/parameters/workQueue"
    post:
      operationId: acceptJobs
      tags: [queues]
      summary: Finish jobs
      description: A result is done only when the acknowledgement is stored.
      parameters:
        - $ref: "#/components/parameters/receipt"
      requestBody: {$ref: "#/components/requestBodies/Receipts"}
      responses:
        "200": {$ref: "#/components/responses/Acknowledged"}
        default: {$ref: "#/components/responses/NotAcknowledged"}

  /v1/queues/{name}/release:
    parameters:
      - $ref: "#/components/parameters/workQueue"
    post:
      operationId: releaseJobs
      tags: [queues]
      summary: End attempts that have failed
      description: Each job comes again after its back-off, or becomes a dead letter after its last attempt.
      parameters:
        - $ref: "#/components/parameters/receipt"
        - $ref: "#/components/parameters/reason"
      requestBody: {$ref: "#/components/requestBodies/Receipts"}
      responses:
        "200": {$ref: "#/components/responses/Acknowledged"}
        default: {$ref: "#/components/responses/NotAcknowledged"}

  /v1/queues/{name}/reject:
    parameters:
      - $ref: "#/components/parameters/workQueue"
    post:
      operationId: rejectJobs
      tags: [queues]
      summary: Give jobs up
      description: Each job becomes a dead letter without further attempts.
      parameters:
        - $ref: "#/components/parameters/receipt"
        - $ref: "#/components/parameters/reason"
      requestBody: {$ref: "#/components/requestBodies/Receipts"}
      responses:
        "200": {$ref: "#/components/responses/Acknowledged"}
        default: {$ref: "#/components/responses/NotAcknowledged"}

  /v1/queues/{name}/extend:
    parameters:
      - $ref: "#/components/parameters/workQueue"
    post:
      operationId: extendJobs
      tags: [queues]
      summary: Extend the locks of jobs
      description: The receipts stay valid.
      parameters:
        - $ref: "#/components/parameters/receipt"
        - $ref: "#/components/parameters/lockDuration"
      requestBody: {$ref: "#/components/requestBodies/Receipts"}
      responses:
        "200": {$ref: "#/components/responses/Acknowledged"}
        default: {$ref: "#/components/responses/NotAcknowledged"}

  /v1/groups:
    get:
      operationId: listGroups
      tags: [groups]
      summary: List the groups that the caller may describe, with their lag
      description: A page may be short or empty although it has `next`.
      parameters:
        - $ref: "#/components/parameters/searchNames"
        - $ref: "#/components/parameters/after"
        - $ref: "#/components/parameters/nameLimit"
      responses:
        "200":
          description: One page, sorted by name.
          content:
            application/json:
              schema:
                type: object
                required: [groups]
                properties:
                  groups: {type: array, items: {$ref: "#/components/schemas/GroupSummary"}}
                  next: {$ref: "#/components/schemas/Next"}
        default: {$ref: "#/components/responses/Error"}

  /v1/groups/{group}:
    parameters:
      - $ref: "#/components/parameters/group"
    get:
      operationId: describeGroup
      tags: [groups]
      summary: Describe the members and the lag of a group
      description: Needs Describe on the group.
      parameters:
        - $ref: "#/components/parameters/skip"
        - $ref: "#/components/parameters/itemLimit"
      responses:
        "200":
          description: The group.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Group"}
        default: {$ref: "#/components/responses/Error"}

  /v1/groups/{group}/configs:
    parameters:
      - $ref: "#/components/parameters/group"
    get:
      operationId: listGroupConfigs
      tags: [groups]
      summary: List the configs of a group
      description: Needs DescribeConfigs on the group.
      responses:
        "200":
          description: All configs, sorted by name.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Configs"}
        default: {$ref: "#/components/responses/Error"}
    patch:
      operationId: alterGroupConfigs
      tags: [groups]
      summary: Change some configs of a group
      description: Needs AlterConfigs on the group. It applies all changes or none. 409 LOSS_NOT_ACCEPTED asks for `accept_loss`.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/ConfigChanges"}
      responses:
        "200":
          description: All configs after the change.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Configs"}
        default: {$ref: "#/components/responses/Error"}

  /v1/groups/{group}/offsets:
    parameters:
      - $ref: "#/components/parameters/group"
    post:
      operationId: commit
      tags: [groups]
      summary: Commit a cursor as the offsets of a group
      description: Needs Read on the group and the topic. The group is created if it does not exist, and must have no members.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [topic, cursor]
              additionalProperties: false
              properties:
                topic: {$ref: "#/components/schemas/TopicName"}
                cursor: {type: string}
      responses:
        "204": {description: The offsets are committed.}
        default: {$ref: "#/components/responses/Error"}

  /v1/queues:
    get:
      operationId: listQueues
      tags: [queues]
      summary: List the queues with their numbers of jobs
      description: It has the queues on whose topic the caller has DescribeConfigs. Figures that are not known within ten seconds are null.
      parameters:
        - $ref: "#/components/parameters/searchNames"
        - $ref: "#/components/parameters/after"
        - $ref: "#/components/parameters/nameLimit"
      responses:
        "200":
          description: One page, sorted by name.
          content:
            application/json:
              schema:
                type: object
                required: [queues]
                properties:
                  queues: {type: array, items: {$ref: "#/components/schemas/QueueSummary"}}
                  next: {$ref: "#/components/schemas/Next"}
        default: {$ref: "#/components/responses/Error"}

  /v1/queues/{name}:
    parameters:
      - $ref: "#/components/parameters/queue"
    put:
      operationId: createQueue
      tags: [queues]
      summary: Create a queue, or complete one that has the same settings
      description: |
        Needs rights on the topic, the group and the dead-letter topic, and AlterConfigs on the cluster. A refused request
        changes nothing, and names what is missing. A queue with other settings is not changed (409 QUEUE_DIFFERS).
      requestBody:
        required: false
        content:
          application/json:
            schema:
              allOf: [{$ref: "#/components/schemas/QueueSettings"}]
              unevaluatedProperties: false
              properties:
                adopt: {type: boolean, description: "Turn an existing topic into the queue. Its records become jobs."}
                accept_loss: {$ref: "#/components/schemas/AcceptLoss"}
            example: {attempts: 3, ttl_ms: 86400000}
      responses:
        "200":
          description: The queue already existed with these settings.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Queue"}
        "201":
          description: The queue was created or completed.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Queue"}
        default: {$ref: "#/components/responses/Error"}
    get:
      operationId: describeQueue
      tags: [queues]
      summary: Describe a queue's jobs, settings, workers and problems
      description: Needs Describe and DescribeConfigs on the topic and the group.
      responses:
        "200":
          description: The queue.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Queue"}
        default: {$ref: "#/components/responses/Error"}
    patch:
      operationId: alterQueue
      tags: [queues]
      summary: Change some settings of a queue
      description: Needs AlterConfigs on the topic or the group that stores the setting. A refused request changes nothing.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              allOf: [{$ref: "#/components/schemas/QueueSettings"}]
              unevaluatedProperties: false
              properties:
                repair: {type: boolean, description: "Restore the parts and configs that every queue has, and remove retention limits."}
                accept_loss: {$ref: "#/components/schemas/AcceptLoss"}
            example: {attempts: 8}
      responses:
        "200":
          description: The queue after the change.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Queue"}
        default: {$ref: "#/components/responses/Error"}
    delete:
      operationId: deleteQueue
      tags: [queues]
      summary: Delete a queue with its jobs and dead letters
      description: Needs Delete on each part, and AlterConfigs on the group, which must have no members. Repeat it after an error.
      responses:
        "200":
          description: What was deleted.
          content:
            application/json:
              schema:
                type: object
                required: [queue, topics, groups, jobs, dead_letters, kept, applied]
                properties:
                  queue: {type: string}
                  topics: {type: array, items: {type: string}}
                  groups: {type: array, items: {type: string}}
                  jobs: {$ref: "#/components/schemas/Optional"}
                  dead_letters: {$ref: "#/components/schemas/Optional"}
                  kept: {type: array, items: {type: string}, description: "Says which parts stay because they may have another use. If the dead-letter topic does, dead_letters is null."}
                  applied: {type: boolean}
        default: {$ref: "#/components/responses/Error"}

  /v1/queues/{name}/purge:
    parameters:
      - $ref: "#/components/parameters/queue"
    post:
      operationId: purgeQueue
      tags: [queues]
      summary: Drop all jobs of a queue, or its dead letters
      description: Needs Delete on the topic that is purged, and the rights to describe the queue.
      requestBody:
        required: false
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                dead_letters: {type: boolean, description: "Drop the dead letters, and keep the jobs."}
      responses:
        "200":
          description: What was dropped.
          content:
            application/json:
              schema:
                type: object
                required: [queue, topic, dead_letters, count, applied]
                properties:
                  queue: {type: string}
                  topic: {type: string}
                  dead_letters: {type: boolean}
                  count: {$ref: "#/components/schemas/Optional"}
                  applied: {type: boolean}
        default: {$ref: "#/components/responses/Error"}

  /v1/cluster:
    get:
      operationId: describeCluster
      tags: [cluster]
      summary: List the live brokers
      responses:
        "200":
          description: The cluster.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Cluster"}
        default: {$ref: "#/components/responses/Error"}

  /v1/health:
    get:
      operationId: checkHealth
      tags: [cluster]
      summary: Check brokers, quorum, disks and partitions
      description: Needs Describe on the cluster. It asks every broker, so a load balancer should use /readyz instead.
      responses:
        "200":
          description: The report of `millrace cluster status --json`, also if the cluster is not healthy.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Health"}
        default: {$ref: "#/components/responses/Error"}

  /v1/status:
    get:
      operationId: getStatus
      tags: [cluster]
      summary: Get the throughput, latency and resource use of each broker
      description: Needs Describe on the cluster.
      parameters:
        - $ref: "#/components/parameters/history"
        - $ref: "#/components/parameters/step"
        - $ref: "#/components/parameters/onlyGroup"
      responses:
        "200":
          description: The status of every registered broker.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Status"}
        default: {$ref: "#/components/responses/Error"}

  /v1/connections:
    get:
      operationId: listConnections
      tags: [cluster]
      summary: List the connections of all brokers, the busiest first
      description: |
        Needs Describe on the cluster, and omits the topics that the caller may not describe. A filter that ends with * is
        a prefix.
      parameters:
        - $ref: "#/components/parameters/ofUser"
        - $ref: "#/components/parameters/ofClientID"
        - $ref: "#/components/parameters/ofIP"
        - $ref: "#/components/parameters/ofTopic"
        - $ref: "#/components/parameters/ofNode"
        - $ref: "#/components/parameters/nameLimit"
      responses:
        "200":
          description: The report of `millrace client list --json`, also if a broker is down.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Connections"}
        default: {$ref: "#/components/responses/Error"}

  /v1/connections/{connection}:
    parameters:
      - $ref: "#/components/parameters/connection"
    delete:
      operationId: closeConnection
      tags: [cluster]
      summary: Close a connection
      description: Needs Alter on the cluster. 404 RESOURCE_NOT_FOUND says that the connection is not open.
      responses:
        "204": {description: The connection is closed.}
        default: {$ref: "#/components/responses/Error"}

  /v1/users:
    get:
      operationId: listUsers
      tags: [security]
      summary: List the users that have a password
      description: Needs Describe on the cluster.
      parameters:
        - $ref: "#/components/parameters/searchNames"
        - $ref: "#/components/parameters/after"
        - $ref: "#/components/parameters/nameLimit"
      responses:
        "200":
          description: One page, sorted by name.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Users"}
        default: {$ref: "#/components/responses/Error"}

  /v1/users/{user}:
    parameters:
      - $ref: "#/components/parameters/user"
    put:
      operationId: setPassword
      tags: [security]
      summary: Create a user, or change the password
      description: Needs Alter on the cluster. Open connections stay open.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/Password"}
      responses:
        "204": {description: The user has the password.}
        default: {$ref: "#/components/responses/Error"}
    delete:
      operationId: deleteUser
      tags: [security]
      summary: Delete a user
      description: Needs Alter on the cluster. The user's ACLs and quotas stay. Callers cannot delete themselves.
      responses:
        "204": {description: The user is deleted.}
        default: {$ref: "#/components/responses/Error"}

  /v1/acls:
    get:
      operationId: listACLs
      tags: [security]
      summary: List ACLs and the members of roles
      description: Needs Describe on the cluster. 409 SECURITY_DISABLED says that there is no authorizer.
      parameters:
        - $ref: "#/components/parameters/ofPrincipal"
      responses:
        "200":
          description: At most 10000 ACLs, sorted by principal.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/ACLs"}
        default: {$ref: "#/components/responses/Error"}
    post:
      operationId: createACLs
      tags: [security]
      summary: Add ACLs
      description: Needs Alter on the cluster. It may be repeated.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/ACLChanges"}
      responses:
        "204": {description: The ACLs exist.}
        default: {$ref: "#/components/responses/Error"}

  /v1/acls/delete:
    post:
      operationId: deleteACLs
      tags: [security]
      summary: Delete exactly these ACLs
      description: Needs Alter on the cluster. It may be repeated.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/ACLChanges"}
      responses:
        "204": {description: The ACLs do not exist.}
        default: {$ref: "#/components/responses/Error"}

  /v1/quotas:
    get:
      operationId: listQuotas
      tags: [security]
      summary: List quotas
      description: Needs DescribeConfigs on the cluster.
      responses:
        "200":
          description: At most 10000 quotas.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Quotas"}
        default: {$ref: "#/components/responses/Error"}
    patch:
      operationId: alterQuota
      tags: [security]
      summary: Change some limits of a quota
      description: Needs DescribeConfigs and AlterConfigs on the cluster. The value null removes a limit.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/Quota"}
      responses:
        "200":
          description: The quota after the change.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Quota"}
        default: {$ref: "#/components/responses/Error"}

  /v1/openapi.yaml:
    get:
      operationId: getDescription
      tags: [cluster]
      summary: Get this description
      responses:
        "200":
          description: This file.
          content:
            application/yaml: {}
        default: {$ref: "#/components/responses/Error"}

components:
  securitySchemes:
    password: {type: http, scheme: basic, description: A user of the brokers.}
    token: {type: http, scheme: bearer, description: An OAuth token that the brokers accept.}

  parameters:
    topic: {name: topic, in: path, required: true, schema: {$ref: "#/components/schemas/TopicName"}, example: activity}
    group: {name: group, in: path, required: true, schema: {type: string, minLength: 1}, example: reports}
    user: {name: user, in: path, required: true, schema: {type: string, minLength: 1}, example: alice}
    ofPrincipal: {name: principal, in: query, schema: {type: string}, description: Only the ACLs of this principal.}
    partition: {name: partition, in: path, required: true, schema: {$ref: "#/components/schemas/Partition"}, example: 0}
    offset: {name: offset, in: path, required: true, schema: {$ref: "#/components/schemas/Offset"}, example: 0}
    delay: {name: delay, in: query, schema: {$ref: "#/components/schemas/Delay"}}
    deliverAt: {name: deliver_at, in: query, schema: {$ref: "#/components/schemas/DeliverAt"}}
    cron: {name: cron, in: query, schema: {$ref: "#/components/schemas/Cron"}}
    ttl: {name: ttl, in: query, schema: {$ref: "#/components/schemas/TTL"}}
    priority: {name: priority, in: query, schema: {$ref: "#/components/schemas/Priority"}}
    pageCursor: {name: cursor, in: query, schema: {type: string}, description: The `cursor` of the previous page.}
    waitingLimit: {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 999, default: 100}}
    letterLimit: {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 1000, default: 100}}
    foundLimit: {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 100, default: 20}}
    withKey: {name: key, in: query, schema: {type: string}, description: Only records with exactly this key.}
    withHeaders: {name: header, in: query, schema: {type: array, maxItems: 8, items: {type: string, pattern: "="}},
      description: "Only records with all these headers, each written as NAME=VALUE."}
    key: {name: key, in: query, schema: {type: string}, description: The key of the records that have none.}
    keyHeader: {name: key_header, in: query, schema: {type: string}, description: The HTTP header whose value is the key.}
    header: {name: header, in: query, schema: {type: array, items: {type: string}}, description: HTTP headers to store.}
    toPartition: {name: partition, in: query, schema: {$ref: "#/components/schemas/Partition"},
      description: The partition of the records that name none. By default the key selects it.}
    fromPartitions: {name: partition, in: query, schema: {type: array, items: {$ref: "#/components/schemas/Partition"}},
      description: Only these partitions.}
    from: {name: from, in: query, schema: {type: string, examples: [start, end, "1500", "-10", 10m ago, "2026-05-01T12:00:00Z"]},
      description: "Where to begin in each partition: start, end, an offset, -N for N before the end, an age, or a time."}
    cursor: {name: cursor, in: query, schema: {type: string},
      description: "Continue after an earlier response. Replaces from, partition and group."}
    fromGroup: {name: group, in: query, schema: {type: string},
      description: Begin at this group's offsets where it has some. Needs Describe on the group. Nothing is committed.}
    searchRecords: {name: search, in: query, schema: {type: string},
      description: "Only records with exactly these bytes in the key, the value or a header."}
    text: {name: text, in: query, schema: {type: string},
      description: "Like search, but it also looks into decoded records, and ignores case, JSON escapes and the white space between JSON tokens."}
    where: {name: where, in: query, schema: {type: string, examples: ["value.status = 'FAILED' AND value.total > 500"]},
      description: "Only records that match this selector. If it needs a schema that cannot be had now, the request fails and skips nothing."}
    decode: {name: decode, in: query, schema: {type: boolean},
      description: "Add value_decoded and the like to the records. The default is true, unless encoding is base64."}
    keySchema: {name: key_schema, in: query, schema: {$ref: "#/components/schemas/SchemaChoice"}}
    valueSchema: {name: value_schema, in: query, schema: {$ref: "#/components/schemas/SchemaChoice"}}
    keyMessage: {name: key_message, in: query, schema: {type: string}, description: The Protobuf message of the keys. The default is the first.}
    valueMessage: {name: value_message, in: query, schema: {type: string}, description: The Protobuf message of the values.}
    isolation: {name: isolation, in: query, schema: {type: string, enum: [read_committed, read_uncommitted], default: read_committed}}
    encoding: {name: encoding, in: query, schema: {type: string, enum: [text, json, base64], default: text},
      description: "text gives strings, json embeds objects and arrays, and base64 always uses the _base64 fields."}
    recordLimit: {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 10000, default: 100}}
    wait: {name: wait, in: query, schema: {type: integer, minimum: 0, maximum: 60, default: 0},
      description: Seconds to wait for the first record.}
    workQueue: {name: name, in: path, required: true, schema: {$ref: "#/components/schemas/TopicName"}, example: jobs}
    maxJobs: {name: max, in: query, schema: {type: integer, minimum: 1, maximum: 100, default: 1}, description: The most jobs to return.}
    receipt: {name: receipt, in: query, schema: {$ref: "#/components/schemas/Receipts"},
      description: Receipts from receive. The query and the body together must have 1 to 100.}
    reason: {name: reason, in: query, schema: {type: string},
      description: "Why the attempt has failed. If it is a job's last, the dead letter gets the first 1,024 bytes of the text."}
    lockDuration: {name: duration, in: query, schema: {type: string, examples: [45s]},
      description: "From now, and between 1s and group.share.max.record.lock.duration.ms. The default is the queue's lock duration."}
    searchNames: {name: search, in: query, schema: {type: string}, description: Only names with this text.}
    after: {name: after, in: query, schema: {type: string}, description: The `next` of the previous page.}
    skip: {name: skip, in: query, schema: {type: integer, minimum: 0, maximum: 2147483647, default: 0},
      description: Leave out this many of the first partitions and members.}
    itemLimit: {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 2147483647},
      description: The most partitions and members. A shorter list is the last page.}
    nameLimit: {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 1000, default: 100}}
    internal: {name: internal, in: query, schema: {type: boolean, default: false}, description: Include internal topics.}
    history: {name: history, in: query, schema: {type: integer, minimum: 0, maximum: 3600, default: 0},
      description: Seconds of history.}
    step: {name: step, in: query, schema: {type: integer, minimum: 0, maximum: 3600, default: 0},
      description: Merge the samples of this many seconds into one.}
    onlyGroup: {name: group, in: query, schema: {type: string}, description: Report the lag of this group only.}
    queue: {name: name, in: path, required: true, schema: {$ref: "#/components/schemas/TopicName"}, example: mail}
    connection: {name: connection, in: path, required: true, schema: {$ref: "#/components/schemas/ConnectionID"}, example: 1-k5xq7mza-417}
    ofUser: {name: user, in: query, schema: {type: string}, description: Only the connections of this user.}
    ofClientID: {name: client_id, in: query, schema: {type: string}, description: Only those with this client ID.}
    ofIP: {name: ip, in: query, schema: {type: string}, description: Only those from this address.}
    ofTopic: {name: topic, in: query, schema: {type: string}, description: Only those that have carried records of this topic recently.}
    ofNode: {name: node, in: query, schema: {type: integer, format: int32, minimum: 0}, description: Only those to this broker.}

  requestBodies:
    Receipts:
      content:
        application/json:
          schema:
            type: object
            additionalProperties: false
            properties:
              receipts: {$ref: "#/components/schemas/Receipts"}

  responses:
    Error:
      description: |
        An error. Any operation may return 401 UNAUTHENTICATED, 403 FORBIDDEN, 500 INTERNAL and
        503 BUSY. 429 and 503 have a Retry-After header.
      content:
        application/json:
          schema:
            type: object
            required: [error]
            properties:
              error: {$ref: "#/components/schemas/Error"}
    Produced:
      description: Every in-sync replica has all the records.
      content:
        application/json:
          schema:
            type: object
            required: [records]
            properties:
              records: {type: array, items: {$ref: "#/components/schemas/Written"}}
    Acknowledged:
      description: The operation is done for every receipt.
      content:
        application/json:
          schema:
            type: object
            required: [results]
            properties:
              results: {$ref: "#/components/schemas/ReceiptResults"}
    NotAcknowledged:
      description: Without `results`, nothing was done. Otherwise the error is that of the result with the highest status.
      content:
        application/json:
          schema:
            type: object
            required: [error]
            properties:
              error: {$ref: "#/components/schemas/Error"}
              results: {$ref: "#/components/schemas/ReceiptResults"}
    NotProduced:
      description: Without `records`, nothing was written. The status is 504 if the outcome of any record is unknown.
      content:
        application/json:
          schema:
            type: object
            required: [error]
            properties:
              error: {$ref: "#/components/schemas/Error"}
              records:
                type: array
                description: One result for each record, in the order of the request.
                items:
                  oneOf: [{$ref: "#/components/schemas/Written"}, {$ref: "#/components/schemas/NotWritten"}]

  schemas:
    Users:
      type: object
      required: [users]
      properties:
        users: {type: array, items: {type: string}}
        next: {$ref: "#/components/schemas/Next"}
    Password:
      type: object
      required: [password]
      additionalProperties: false
      properties:
        password: {type: string, minLength: 1, maxLength: 4096}
    ACL:
      type: object
      description: A member of a role is allowed the operation all on the resource user with the name Role:NAME.
      required: [principal, permission, operation, resource, name]
      additionalProperties: false
      properties:
        principal: {type: string, examples: ["User:alice", "Role:readers"]}
        permission: {type: string, examples: [allow, deny]}
        operation: {type: string, examples: [all, read, write, create, delete, alter, describe, describe-configs, alter-configs]}
        resource: {type: string, examples: [topic, group, transactional-id, cluster]}
        name: {type: string, description: "* matches all names. The cluster's name is kafka-cluster."}
        prefix: {type: boolean, default: false}
        host: {type: string, default: "*"}
        warning: {type: string, description: Why a denial probably matches nothing. It is ignored in a request.}
    ACLs:
      type: object
      required: [acls, truncated]
      properties:
        acls: {type: array, items: {$ref: "#/components/schemas/ACL"}}
        truncated: {type: boolean}
    ACLChanges:
      type: object
      required: [acls]
      additionalProperties: false
      properties:
        acls: {type: array, minItems: 1, maxItems: 1000, items: {$ref: "#/components/schemas/ACL"}}
    Quota:
      type: object
      required: [entity]
      additionalProperties: false
      properties:
        entity:
          type: object
          description: The keys are user, client-id or ip. The name null stands for the default.
          additionalProperties: {type: [string, "null"]}
          examples: [{user: alice}]
        limits:
          type: object
          description: The keys are producer_byte_rate, consumer_byte_rate, request_percentage, controller_mutation_rate and connection_creation_rate.
          additionalProperties: {type: [number, "null"]}
          examples: [{producer_byte_rate: 1048576}]
    Quotas:
      type: object
      required: [quotas, truncated]
      properties:
        quotas: {type: array, items: {$ref: "#/components/schemas/Quota"}}
        truncated: {type: boolean}
    Error:
      type: object
      required: [code, message]
      properties:
        code: {type: string, description: "The name of a Kafka error, or one of the API's own.", examples: [TOPIC_AUTHORIZATION_FAILED]}
        message: {type: string, description: For people. It may change between releases.}
    TopicName: {type: string, pattern: "^[a-zA-Z0-9._-]{1,249}$"}
    Partition: {type: integer, format: int32, minimum: 0}
    Offset: {type: integer, format: int64, minimum: 0}
    Optional: {type: [integer, "null"], format: int64, description: Null if there is none or it is unknown.}
    Brokers: {type: array, items: {type: integer}}
    Next: {type: string, description: The `after` of the next page. The last page has none.}
    Content:
      description: A string stands for its UTF-8 bytes, null for null, and any other value for its JSON text.
    Binary: {type: string, format: byte}
    Decoded:
      description: The JSON form of bytes that are not text.
    Format: {type: string, enum: [avro, protobuf, json-schema, internal, integer, protobuf-fields, binary],
      description: "How the bytes have been read. integer and protobuf-fields are guesses, and binary comes with an error."}
    SchemaChoice: {type: string, examples: [latest, "7", orders-value, "orders-value:3"],
      description: "Encode from JSON with this schema: latest (of TOPIC-key or TOPIC-value), an ID, SUBJECT or SUBJECT:VERSION."}
    Header:
      type: object
      required: [key]
      additionalProperties: false
      properties:
        key: {type: string}
        value: {$ref: "#/components/schemas/Content"}
        value_base64: {$ref: "#/components/schemas/Binary"}
    NewRecord:
      type: object
      anyOf: [{required: [value]}, {required: [value_base64]}, {required: [value_decoded]}]
      additionalProperties: false
      properties:
        key: {$ref: "#/components/schemas/Content"}
        key_base64: {$ref: "#/components/schemas/Binary"}
        value: {$ref: "#/components/schemas/Content"}
        value_base64: {$ref: "#/components/schemas/Binary"}
        headers: {type: array, items: {$ref: "#/components/schemas/Header"}}
        partition: {$ref: "#/components/schemas/Partition"}
        timestamp: {type: integer, format: int64, minimum: -1, description: Unix milliseconds. The default is now.}
        delay: {$ref: "#/components/schemas/Delay"}
        deliver_at: {$ref: "#/components/schemas/DeliverAt"}
        cron: {$ref: "#/components/schemas/Cron"}
        ttl: {$ref: "#/components/schemas/TTL"}
        priority: {$ref: "#/components/schemas/Priority"}
        topic: {description: Ignored.}
        offset: {description: Ignored.}
        key_decoded: {description: "With key_schema it replaces the key, and otherwise it is ignored."}
        value_decoded: {description: "With value_schema it replaces the value, and otherwise it is ignored."}
        key_format: {description: Ignored.}
        key_schema_id: {description: Ignored.}
        key_schema_guid: {description: Ignored.}
        key_message: {description: Ignored.}
        key_error: {description: Ignored.}
        value_format: {description: Ignored.}
        value_schema_id: {description: Ignored.}
        value_schema_guid: {description: Ignored.}
        value_message: {description: Ignored.}
        value_error: {description: Ignored.}
    Record:
      type: object
      description: Bytes that are not UTF-8 text are in the field that ends in _base64.
      required: [topic, partition, offset, timestamp]
      properties:
        topic: {type: string}
        partition: {$ref: "#/components/schemas/Partition"}
        offset: {$ref: "#/components/schemas/Offset"}
        timestamp: {type: integer, format: int64, description: Unix milliseconds.}
        key: {$ref: "#/components/schemas/Content"}
        key_base64: {$ref: "#/components/schemas/Binary"}
        value: {$ref: "#/components/schemas/Content"}
        value_base64: {$ref: "#/components/schemas/Binary"}
        headers: {type: array, items: {$ref: "#/components/schemas/Header"}}
        key_decoded: {$ref: "#/components/schemas/Decoded"}
        key_format: {$ref: "#/components/schemas/Format"}
        key_schema_id: {type: integer, format: int32}
        key_schema_guid: {type: string}
        key_message: {type: string, description: The name of the Protobuf message.}
        key_error: {type: string, description: Why the schema has not been applied.}
        value_decoded: {$ref: "#/components/schemas/Decoded"}
        value_format: {$ref: "#/components/schemas/Format"}
        value_schema_id: {type: integer, format: int32}
        value_schema_guid: {type: string}
        value_message: {type: string, description: The name of the Protobuf message.}
        value_error: {type: string, description: Why the schema has not been applied.}
    Job:
      allOf:
        - $ref: "#/components/schemas/Record"
        - type: object
          required: [attempt, receipt, locked_until]
          properties:
            attempt: {type: integer, minimum: 1}
            receipt: {type: string, description: Names this delivery. It needs no escaping in a URL.}
            locked_until: {type: integer, format: int64, description: Unix milliseconds.}
    Receipts: {type: array, maxItems: 100, items: {type: string}}
    ReceiptResults:
      type: array
      description: One for each receipt, in the order of the query and then of the body.
      items:
        type: object
        required: [done]
        properties:
          done: {type: boolean}
          locked_until: {type: integer, format: int64, description: "Unix milliseconds, after extend."}
          code: {type: string, examples: [LOCK_ENDED, FOREIGN_RECEIPT, INVALID_RECEIPT]}
          message: {type: string}
    Written:
      type: object
      required: [partition, offset]
      properties:
        partition: {$ref: "#/components/schemas/Partition"}
        offset: {$ref: "#/components/schemas/Offset"}
    NotWritten:
      type: object
      required: [partition, outcome, code]
      properties:
        partition: {$ref: "#/components/schemas/Partition"}
        outcome: {type: string, enum: [refused, unknown], description: A refused record is not in the log. An unknown one may be.}
        code: {type: string}
    Page:
      type: object
      required: [records, cursor, more, deleted]
      properties:
        records: {type: array, items: {$ref: "#/components/schemas/Record"}}
        cursor: {type: string, description: Continues after this page.}
        more: {type: boolean, description: The topic is known to go on after the cursor.}
        deleted: {type: integer, description: The number of offsets that were removed before they were read.}
    Delay: {type: [string, integer], examples: [5m], description: Deliver after this duration. A number is milliseconds. Needs the feature delay.}
    DeliverAt: {type: [string, integer], examples: ["2026-05-01T12:00:00Z"], description: "Deliver at this time, or these Unix milliseconds. Needs the feature delay."}
    Cron: {type: string, examples: [0 9 * * 1-5], description: Deliver again and again on this schedule. Needs the feature delay.}
    TTL: {type: [string, integer], examples: [1h], description: Stop delivering after this duration. A number is milliseconds. Needs the feature ttl.}
    Priority: {type: integer, minimum: 0, maximum: 9, description: Share groups deliver the highest first. Needs the feature priority.}
    WaitingPage:
      type: object
      required: [waiting, messages]
      properties:
        waiting: {type: integer, description: The number of all messages that wait in the selected partitions.}
        cursor: {type: string, description: The last page has none.}
        messages:
          type: array
          items:
            type: object
            required: [partition, offset, due, truncated]
            properties:
              partition: {$ref: "#/components/schemas/Partition"}
              offset: {$ref: "#/components/schemas/Offset"}
              due: {type: integer, format: int64, description: Unix milliseconds.}
              cron: {type: string}
              key: {$ref: "#/components/schemas/Content"}
              key_base64: {$ref: "#/components/schemas/Binary"}
              value: {$ref: "#/components/schemas/Content"}
              value_base64: {$ref: "#/components/schemas/Binary"}
              headers: {type: array, items: {$ref: "#/components/schemas/Header"}}
              key_decoded: {$ref: "#/components/schemas/Decoded"}
              key_format: {$ref: "#/components/schemas/Format"}
              key_schema_id: {type: integer, format: int32}
              key_schema_guid: {type: string}
              key_message: {type: string, description: The name of the Protobuf message.}
              key_error: {type: string, description: Why the schema has not been applied.}
              value_decoded: {$ref: "#/components/schemas/Decoded"}
              value_format: {$ref: "#/components/schemas/Format"}
              value_schema_id: {type: integer, format: int32}
              value_schema_guid: {type: string}
              value_message: {type: string, description: The name of the Protobuf message.}
              value_error: {type: string, description: Why the schema has not been applied.}
              truncated: {type: boolean, description: Only the first KiB of the key or the value is given.}
    FoundRecord:
      allOf:
        - $ref: "#/components/schemas/Record"
        - type: object
          required: [state, truncated]
          properties:
            state: {type: string, enum: [visible, delayed, expired, aborted, uncommitted, mark]}
            truncated: {type: boolean, description: "Only the first 4 KiB of the key, the value or the headers are given."}
            original_offset: {type: integer, description: The delayed message that a broker has written this record for.}
    FoundPage:
      type: object
      required: [records, indexed]
      properties:
        records: {type: array, items: {$ref: "#/components/schemas/FoundRecord"}}
        cursor: {type: string, description: The last page has none.}
        indexed: {type: boolean, description: False if the topic had to be scanned.}
    Story:
      type: object
      required: [topic, partition, offset, record, groups]
      properties:
        topic: {type: string}
        partition: {$ref: "#/components/schemas/Partition"}
        offset: {$ref: "#/components/schemas/Offset"}
        record: {oneOf: [{$ref: "#/components/schemas/FoundRecord"}, {type: "null"}], description: Null if retention has deleted it.}
        delay:
          type: object
          required: [state, original_offset, due_ms]
          properties:
            state: {type: string, enum: [waiting, released, cancelled, unknown]}
            original_offset: {type: integer}
            due_ms: {type: integer}
            cron: {type: string}
            released_offset: {type: integer}
            at_ms: {type: integer, description: When it was released or cancelled.}
        groups:
          type: array
          items:
            type: object
            required: [group, type, state]
            properties:
              group: {type: string}
              type: {type: string}
              state: {type: string, examples: [committed, not_committed, undelivered, available, acquired, backoff, blocked, archiving, accepted, dead_lettered, given_up, deleted, expired, purged, filtered, passed_over, finished, unknown]}
              reason: {type: string, examples: [rejected, delivery_limit, dead_letter_loop, unreadable, expired, filtered], description: Of given_up and dead_lettered.}
              position: {type: integer, description: "The committed offset, or the start offset of a share group."}
              delivery_count: {type: integer}
              until_ms: {type: integer, description: The end of the lock or the back-off.}
              dead_letter_topic: {type: string}
              dead_letter:
                type: object
                properties:
                  topic: {type: string}
                  partition: {$ref: "#/components/schemas/Partition"}
                  offset: {$ref: "#/components/schemas/Offset"}
                  timestamp: {type: integer}
                  reason: {type: string}
              note: {type: string}
        notes: {type: array, items: {type: string}, description: "What is missing from the story, and why."}
    DeadLetterPage:
      type: object
      required: [dead_letters]
      properties:
        cursor: {type: string, description: The last page has none.}
        dead_letters:
          type: array
          items:
            type: object
            required: [partition, offset, timestamp, reason, attempts, truncated]
            properties:
              partition: {$ref: "#/components/schemas/Partition"}
              offset: {$ref: "#/components/schemas/Offset"}
              timestamp: {type: integer, format: int64, description: "When the job was given up, in Unix milliseconds."}
              reason: {type: string, enum: [rejected, delivery_limit, expired, unknown, unreadable], description: An unreadable dead letter is corrupt or too large to be shown or sent back.}
              worker_reason: {type: string, description: "The reason that the worker has given for the failure of the last attempt, if any."}
              attempts: {type: integer}
              source:
                type: object
                description: Where the job was. It is missing if the record is no valid dead letter.
                properties: {topic: {type: string}, group: {type: string}, partition: {type: integer}, offset: {type: integer, format: int64}}
              key: {$ref: "#/components/schemas/Content"}
              key_base64: {$ref: "#/components/schemas/Binary"}
              value: {$ref: "#/components/schemas/Content"}
              value_base64: {$ref: "#/components/schemas/Binary"}
              headers: {type: array, items: {$ref: "#/components/schemas/Header"}}
              key_decoded: {$ref: "#/components/schemas/Decoded"}
              key_format: {$ref: "#/components/schemas/Format"}
              key_schema_id: {type: integer, format: int32}
              key_schema_guid: {type: string}
              key_message: {type: string, description: The name of the Protobuf message.}
              key_error: {type: string, description: Why the schema has not been applied.}
              value_decoded: {$ref: "#/components/schemas/Decoded"}
              value_format: {$ref: "#/components/schemas/Format"}
              value_schema_id: {type: integer, format: int32}
              value_schema_guid: {type: string}
              value_message: {type: string, description: The name of the Protobuf message.}
              value_error: {type: string, description: Why the schema has not been applied.}
              truncated: {type: boolean, description: "Only the first 4 KiB of the key, the value or the headers are given."}
    Letters:
      type: array
      description: Only these dead letters. If one of them is not listed, the answer is 404 NO_DEAD_LETTER and none is sent.
      minItems: 1
      maxItems: 100
      items:
        type: object
        additionalProperties: false
        required: [partition, offset]
        properties:
          partition: {$ref: "#/components/schemas/Partition"}
          offset: {$ref: "#/components/schemas/Offset"}
    Redriven:
      type: object
      required: [sent, sources, skipped, more, transactional, dry_run]
      properties:
        sent: {type: integer}
        sources:
          type: array
          items: {type: object, properties: {topic: {type: string}, group: {type: string}, records: {type: integer}}}
        kept: {type: integer, description: "The number of dead letters that cannot be sent back, if there are any."}
        skipped:
          type: array
          description: The first 1000 of them.
          items: {type: object, properties: {partition: {type: integer}, offset: {type: integer}, reason: {type: string}}}
        more: {type: boolean, description: Dead letters are left for another request.}
        transactional: {type: boolean, description: False if a failed request may repeat records.}
        dry_run: {type: boolean}
    TopicSummary:
      type: object
      required: [name, partitions, replicas, internal]
      properties:
        name: {type: string}
        partitions: {type: integer}
        replicas: {type: integer}
        internal: {type: boolean}
    Topic:
      type: object
      required: [name, internal, partitions]
      properties:
        name: {type: string}
        internal: {type: boolean}
        features: {type: array, items: {type: string}, description: "The queue features, if it has any."}
        index_header: {type: string}
        queue: {type: boolean, description: It is the topic of a queue.}
        view_of: {type: string, description: The source topic of a view.}
        filter: {type: string, description: The selector of a view.}
        dead_letters: {type: boolean, description: Share groups may use it for their dead letters.}
        mirror: {type: string, description: "The mirror that writes the topic, which is then a read-only copy."}
        read_only: {type: boolean, description: "It has read.only=true or read.only.by, and refuses records."}
        partitions:
          type: array
          items:
            type: object
            required: [partition, leader, replicas, in_sync, start_offset, end_offset]
            properties:
              partition: {$ref: "#/components/schemas/Partition"}
              leader: {$ref: "#/components/schemas/Optional"}
              replicas: {$ref: "#/components/schemas/Brokers"}
              in_sync: {$ref: "#/components/schemas/Brokers"}
              start_offset: {$ref: "#/components/schemas/Optional"}
              end_offset: {$ref: "#/components/schemas/Optional"}
    Configs:
      type: object
      required: [configs]
      properties:
        configs:
          type: array
          items:
            type: object
            required: [name, value, source]
            properties:
              name: {type: string}
              value: {type: [string, "null"]}
              source: {type: string, examples: [topic, group, cluster, default]}
        notes: {$ref: "#/components/schemas/LossNotes"}
    LossNotes: {type: array, items: {type: string}, description: "What a change without `accept_loss` can lose later. Only a PATCH has it."}
    ConfigChanges:
      type: object
      additionalProperties: false
      properties:
        configs: {type: object, additionalProperties: {type: [string, "null"]}, description: Values may have units. Null restores the default.}
        accept_loss: {$ref: "#/components/schemas/AcceptLoss"}
    AcceptLoss:
      type: boolean
      description: |
        Confirms a change that can lose stored data, such as a shorter retention or a filter that excludes jobs. Without it, such a
        change gets 409 LOSS_NOT_ACCEPTED, whose message says how much would be lost.
    QueueSettings:
      type: object
      properties:
        attempts: {type: integer, format: int64, minimum: 0, description: "Deliveries before a job becomes a dead letter. The default is 5."}
        backoff_ms: {type: integer, format: int64, minimum: 0, description: "The wait after the first failure, which then doubles. The default is 1000, and 0 means none."}
        max_backoff_ms: {type: integer, format: int64, minimum: 0, description: "The longest wait. The default is an hour."}
        lock_ms: {type: integer, format: int64, minimum: 0, description: "How long a worker may hold a job. 0 means the default of the cluster."}
        ttl_ms: {type: integer, format: int64, minimum: 0, description: "The age at which a job expires. 0 means none."}
        dead_letter_expired: {type: boolean, description: Keep expired jobs as dead letters.}
        priorities: {type: boolean}
        ordered: {type: boolean, description: Deliver the jobs of each key in order. It excludes priorities.}
        max_bytes: {type: integer, format: int64, minimum: 0, description: "The size limit of each partition. 0 means none."}
        max_job_bytes: {type: integer, format: int64, minimum: 0, description: "The largest job before compression, from 1 MiB (the default) to 7 MiB."}
        filter: {type: string, description: A selector. Jobs that do not match it become dead letters.}
        partitions: {type: integer, format: int64, minimum: 0, description: "The default is 1. Partitions can only be added."}
        replicas: {type: integer, format: int64, minimum: 0, description: "It can be given only at the creation."}
    QueueSummary:
      type: object
      required: [name, ready, locked, retrying, delayed, dead_lettering, dead, oldest_age_ms, delivery_rate, accept_rate, failure_rate, exact]
      properties:
        name: {type: string}
        ready: {$ref: "#/components/schemas/Optional"}
        locked: {$ref: "#/components/schemas/Optional"}
        retrying: {$ref: "#/components/schemas/Optional"}
        delayed: {$ref: "#/components/schemas/Optional"}
        dead_lettering: {$ref: "#/components/schemas/Optional", description: Failed or expired jobs that have no dead letter yet.}
        dead_letter_obstacle: {type: string, description: Why dead letters cannot be written at present. Absent if they can.}
        dead: {$ref: "#/components/schemas/Optional"}
        oldest_age_ms: {$ref: "#/components/schemas/Optional"}
        oldest_age_at_least: {type: boolean, description: The true value of oldest_age_ms may be higher.}
        delivery_rate: {type: [number, "null"], description: Deliveries each second.}
        accept_rate: {type: [number, "null"], description: Accepted jobs each second.}
        failure_rate: {type: [number, "null"], description: Failed deliveries each second.}
        exact: {type: boolean, description: "If false, `ready` may be too high, because a leader is still counting."}
    Queue:
      allOf: [{$ref: "#/components/schemas/QueueSummary"}]
      required: [settings, dead_letter_topic, workers, warnings, cautions]
      properties:
        settings: {$ref: "#/components/schemas/QueueSettings"}
        dead_letter_topic: {type: string}
        notes: {$ref: "#/components/schemas/LossNotes"}
        validation: {type: object, additionalProperties: {type: string}, description: The schema.validation configs that are on.}
        workers:
          type: array
          maxItems: 1000
          description: |
            The clients that hold jobs or have asked for some in the last 70 seconds, those with most jobs first, and the other members of
            the share group. Workers without an id share an entry if they have the same user, host and client_id.
          items:
            type: object
            properties:
              id: {type: string, description: The member ID of a share consumer. It is empty for other workers.}
              user: {type: string, description: It is empty for a member that has not asked for jobs lately.}
              client_id: {type: string, description: It is millrace-http for the workers that use this API.}
              host: {type: string}
              held: {type: [integer, "null"], description: The jobs that the worker has locked.}
              last_seen_ms: {type: [integer, "null"], description: The time since the worker has asked for jobs.}
        workers_truncated: {type: boolean, description: The queue has more workers than are listed.}
        warnings:
          type: array
          items:
            type: object
            required: [problem, command]
            properties:
              problem: {type: string}
              command: {type: string, description: "The command that corrects it, or shows more."}
        cautions:
          type: array
          items: {type: string}
          description: What the clients of a queue with these settings must do, such as choosing a partitioner.
    Timing:
      type: object
      description: The lag in time of one partition, or of the worst of a group, as measured a few seconds ago. Absent while unknown.
      required: [lag_seconds, last_commit_seconds, read_per_second, stuck_partitions]
      properties:
        lag_seconds: {$ref: "#/components/schemas/Optional", description: How long the oldest unfinished record has waited.}
        lag_at_least: {type: boolean, description: The true value of lag_seconds may be higher.}
        last_commit_seconds: {$ref: "#/components/schemas/Optional"}
        read_per_second: {type: number}
        catch_up_seconds: {type: integer, description: When the lag will be 0 at its present trend. Absent without an estimate.}
        not_catching_up: {type: boolean}
        stuck_partitions: {type: integer}
    OffsetsBeyondEnd: {type: integer, description: "Partitions in which the group's offset is beyond the end, so that it may skip new records. Absent if 0."}
    GroupSummary:
      type: object
      required: [group, type, state, members, lag]
      properties:
        group: {type: string}
        type: {type: string, examples: [classic, consumer, share, streams]}
        state: {type: string}
        members: {type: integer}
        lag: {$ref: "#/components/schemas/Optional"}
        timing: {$ref: "#/components/schemas/Timing"}
        offsets_beyond_end: {$ref: "#/components/schemas/OffsetsBeyondEnd"}
        error: {$ref: "#/components/schemas/Error"}
    Group:
      type: object
      required: [group, type, state, coordinator, lag, members, partitions]
      properties:
        group: {type: string}
        type: {type: string, examples: [classic, consumer, share, streams]}
        state: {type: string}
        coordinator: {type: integer}
        lag: {$ref: "#/components/schemas/Optional"}
        timing: {$ref: "#/components/schemas/Timing"}
        offsets_beyond_end: {$ref: "#/components/schemas/OffsetsBeyondEnd"}
        delayed: {type: integer, description: Messages of the group's topics that are not due yet. They are no part of the lag. Absent if 0.}
        members:
          type: array
          items:
            type: object
            properties:
              id: {type: string}
              client_id: {type: string}
              host: {type: string}
        partitions:
          type: array
          items:
            type: object
            required: [topic, partition, committed_offset, end_offset, lag]
            properties:
              topic: {type: string}
              partition: {$ref: "#/components/schemas/Partition"}
              committed_offset: {$ref: "#/components/schemas/Optional"}
              end_offset: {$ref: "#/components/schemas/Optional"}
              lag: {$ref: "#/components/schemas/Optional"}
              delayed: {type: integer}
              timing: {$ref: "#/components/schemas/Timing"}
              stuck:
                type: object
                description: Present if the group has run for 2 minutes without progress here. It stays for 10 minutes after the members have left.
                required: [offset, seconds]
                properties:
                  offset: {type: integer, description: "Where the group would resume. The record in progress may be far before or after it."}
                  seconds: {type: integer}
                  open_transaction: {type: boolean, description: A read_committed consumer cannot get the record until a transaction ends.}
              members: {type: array, items: {type: string}}
    Cluster:
      type: object
      required: [cluster_id, brokers]
      properties:
        cluster_id: {type: string}
        brokers:
          type: array
          items:
            type: object
            required: [id, address]
            properties:
              id: {type: integer}
              address: {type: string, description: Of the listener that brokers use among themselves.}
              rack: {type: string}
    ConnectionID: {type: string, pattern: "^[0-9]+-[a-z0-9]+-[0-9]+$", description: "It never names another connection, even after a restart."}
    Rate: {type: number, minimum: 0, description: The mean of the last 10 to 20 seconds.}
    Connections:
      type: object
      required: [total, connections, summary, users]
      properties:
        total: {type: integer, description: "The connections that match, including those that are not listed."}
        connections: {type: array, items: {$ref: "#/components/schemas/Connection"}}
        summary:
          type: array
          description: All connections that match, by user and client ID. The 1,000 rows with most connections, open or closed, in that order.
          items: {$ref: "#/components/schemas/ClientSummary"}
        users:
          type: array
          description: The same with one row for each user, whose client_id is *.
          items: {$ref: "#/components/schemas/ClientSummary"}
        unanswered:
          type: array
          description: The brokers whose connections are missing.
          items:
            type: object
            required: [node, error]
            properties:
              node: {type: integer}
              error: {type: string}
    Connection:
      type: object
      required: [id, node, user, client_id, ip, listener, age_ms, idle_ms, requests_per_second, bytes_in_per_second,
        bytes_out_per_second, throttled, throttled_ms]
      properties:
        id: {$ref: "#/components/schemas/ConnectionID"}
        node: {type: integer}
        user: {type: string, description: ANONYMOUS unless the client has authenticated.}
        client_id: {type: string}
        ip: {type: string}
        port: {type: integer, description: Absent for a caller of the console or of this API.}
        listener: {type: string}
        software: {type: string}
        software_version: {type: string}
        age_ms: {type: integer}
        idle_ms: {type: integer}
        produced_topics: {type: array, items: {type: string}, description: "With fetched_topics, the last 8 topics of the last 5 minutes."}
        fetched_topics: {type: array, items: {type: string}}
        requests_per_second: {$ref: "#/components/schemas/Rate"}
        bytes_in_per_second: {$ref: "#/components/schemas/Rate"}
        bytes_out_per_second: {$ref: "#/components/schemas/Rate"}
        throttled: {type: boolean, description: A quota has delayed the connection in the last 10 seconds.}
        throttled_ms: {type: integer, description: The sum of all such delays.}
    ClientSummary:
      type: object
      required: [user, client_id, connections, closed, idle, throttled, requests_per_second, bytes_in_per_second, bytes_out_per_second,
        addresses]
      properties:
        user: {type: string}
        client_id: {type: string, description: It ends with * in place of a serial number or a UUID.}
        connections: {type: integer}
        closed: {type: integer, description: The connections that have closed in the last 10 to 20 seconds. The rates include them.}
        idle: {type: integer, description: The connections without traffic for a minute.}
        throttled: {type: integer}
        requests_per_second: {$ref: "#/components/schemas/Rate"}
        bytes_in_per_second: {$ref: "#/components/schemas/Rate"}
        bytes_out_per_second: {$ref: "#/components/schemas/Rate"}
        addresses:
          type: array
          description: The three addresses with most connections.
          items:
            type: object
            required: [ip, connections]
            properties:
              ip: {type: string}
              connections: {type: integer}
    Health:
      type: object
      required: [cluster_id, healthy, problems, brokers]
      properties:
        cluster_id: {type: string}
        healthy: {type: boolean}
        problems: {type: array, items: {type: string}, description: What makes clients fail or wait. The cluster is healthy if there is none.}
        warnings: {type: array, items: {type: string}, description: What an operator should see to while clients are still served.}
        waiting_moves: {type: array, items: {type: string}, description: "Why moves, a balance or a drain make no progress."}
        metadata:
          type: string
          examples: [current, last-known, unknown]
          description: Without a controller, the topics and partitions are the last known. If they are unknown, the report has none.
        controller: {$ref: "#/components/schemas/Optional"}
        topics: {type: integer}
        partitions: {type: integer}
        brokers:
          type: array
          items:
            type: object
            properties:
              id: {type: integer}
              address: {type: string}
              rack: {type: string}
              state: {type: string, examples: [up, maintenance, draining, fenced, unreachable, down]}
              leaders: {$ref: "#/components/schemas/Optional"}
              replicas: {$ref: "#/components/schemas/Optional"}
              unauthenticated_listeners: {type: array, items: {type: string}}
        voters:
          type: array
          items:
            type: object
            properties:
              id: {type: integer}
              state: {type: string, examples: [controller, follower, down]}
              lag: {$ref: "#/components/schemas/Optional"}
        disks:
          type: array
          items:
            type: object
            properties:
              broker: {type: integer}
              path: {type: string}
              state: {type: string, examples: [online, cordoned, nearly-full, slow, full, stalled, offline]}
              data_bytes: {$ref: "#/components/schemas/Optional"}
              free_bytes: {$ref: "#/components/schemas/Optional"}
              total_bytes: {$ref: "#/components/schemas/Optional"}
        partitions_needing_attention:
          type: array
          items:
            type: object
            properties:
              topic: {type: string}
              partition: {$ref: "#/components/schemas/Partition"}
              leader: {$ref: "#/components/schemas/Optional"}
              replicas: {$ref: "#/components/schemas/Brokers"}
              in_sync: {type: [array, "null"], items: {type: integer}}
              state: {type: string, examples: [no-leader, unavailable, below-min-isr, under-replicated, moving]}
              move_waits_because: {type: string}
    Status:
      type: object
      required: [cluster_id, nodes]
      properties:
        cluster_id: {type: string}
        nodes: {type: array, items: {$ref: "#/components/schemas/NodeStatus"}}
    NodeStatus:
      type: object
      required: [id, address]
      properties:
        id: {type: integer}
        address: {type: string}
        error: {type: string, description: Why the broker has reported nothing.}
        version: {type: string}
        uptime_seconds: {type: integer}
        cores: {type: integer}
        cpu_limit_cores: {type: number, description: "The cores, or the quota of a cgroup if that is less."}
        cpu_wait_ns: {type: integer, description: The total time that the threads have waited for a CPU.}
        engine: {type: string}
        http_url: {type: string}
        now: {$ref: "#/components/schemas/Sample"}
        history: {type: array, items: {$ref: "#/components/schemas/Sample"}}
        disks:
          type: array
          items:
            type: object
            properties:
              path: {type: string}
              state: {type: string, examples: [online, stalled, offline]}
              total_bytes: {type: integer}
              free_bytes: {type: integer}
              written_bytes_per_second: {type: number}
              writes_per_second: {type: number}
              flush_p50_ms: {type: number}
              flush_p99_ms: {type: number}
        topics:
          type: array
          description: The busiest topics.
          items:
            type: object
            properties:
              name: {type: string}
              bytes_in_per_second: {type: number}
              bytes_out_per_second: {type: number}
              records_in_per_second: {type: number}
        groups:
          type: array
          description: The groups with most lag that the broker coordinates.
          items:
            type: object
            properties:
              name: {type: string}
              lag: {type: integer}
              history: {type: array, items: {type: object, properties: {time: {type: integer}, lag: {type: integer}}}}
    Sample:
      type: object
      properties:
        time: {type: integer, description: "The end of the interval, in Unix seconds."}
        bytes_in_per_second: {type: number}
        bytes_out_per_second: {type: number}
        records_in_per_second: {type: number}
        requests_per_second: {type: number}
        errors_per_second: {type: number}
        produce: {$ref: "#/components/schemas/Latency"}
        fetch: {$ref: "#/components/schemas/Latency"}
        flush_p99_ms: {type: number}
        connections: {type: integer}
        cpu_cores: {type: number}
        rss_bytes: {type: integer}
        cache_bytes: {type: integer, description: The part of rss_bytes that keeps records for consumers that are behind.}
    Latency:
      type: object
      properties:
        requests_per_second: {type: number}
        p50_ms: {type: number}
        p99_ms: {type: number}
        queue_ms: {type: number}
        disk_ms: {type: number}
        replication_ms: {type: number}
        send_ms: {type: number}
