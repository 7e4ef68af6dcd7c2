openapi: 3.1.0
info:
  title: Tally
  version: "1"
  summary: Replicated counters of groups.
  description: |
    Every group holds up to 20 named 64-bit integers. Any node answers any request.

    `{group}` and `{key}` in a path are percent-decoded exactly once: `a%2Fb` is the key `a/b`, and `a%252Fb` is the
    key `a%2Fb`. Unknown query parameters and fields, duplicate names, data after the JSON object, and a body where
    none is expected are errors. HEAD works wherever GET does, and OPTIONS on every path. Later versions can add fields
    to responses, and new error codes. Where a body is optional, `null` and `[]` mean the same as no body.

    A name in a path can be `-`, with the name itself in the query, where proxies do not change it:
    `/v1/groups/-/counters/-?group=a%2Fb&key=..`.

    The header `X-Tally-Timeout`, such as `500ms`, shortens how long the node waits for the cluster. A node that services keep
    busy answers them with `X-Tally-Delay`, such as `310ms`: how long it has had the request. See docs/using/other-clients.md.

    A proxy that retries a request on another node can send `X-Tally-Proxy-Retries: true`. The error `no_leader` then has
    status 502 instead of 503, so that the proxy can tell it from `overloaded`.
    The status stays 503 if the request has `X-Tally-Timeout` and has used more than 90% of its timeout. With the value
    `redirect`, the 502 also has the header `X-Accel-Redirect: @retry`, for nginx.

    Large responses, except for watches and backups, have their uncompressed size in `X-Tally-Length`.

    Responses name the node's cluster in `X-Tally-Cluster`. A request that names another cluster in this header gets `wrong_cluster`.

    Rules can allow reads and watches without a token. If such a GET has `consistency=stale`, its response has
    `Cache-Control: public` and an ETag of its content, and `If-None-Match` can get 304. All other responses have `private, no-store`.

    The types are those of an ordinary JSON response, so that generated clients need no casts. `x-tally-other-content` has the
    media types that `Accept` can ask for instead. `x-tally-int64-string` marks the integers that `int64=string` turns into strings.

    Every error is an `application/problem+json` (RFC 9457). `definite` says whether *this attempt* certainly changed
    nothing; see docs/using/retries.md.
servers:
  - url: http://127.0.0.1:8101
    description: A node started without flags
security:
  - {} # --identity none
  - token: []
tags:
  - name: counters
    description: Read and change the counters of one group, or of many at once.
  - name: contributions
    description: A counter remembers what each user gave, so that each user counts once; see docs/using/contributions.md.
  - name: rankings
    description: |
      Rank the contributors of a counter, or groups by one of their counters; see docs/using/rankings.md. Among equal values,
      the entry that reached its value first comes first.

      The top of a ranking can be watched. A request with `wait` or `version` is a long poll. With `Accept: text/event-stream`
      the response is a stream of server-sent events of the type `ranking`, each with a page as data. Without changes there is a
      message of type `progress` at least every 9 s. If the watch is refused later, the last message has the type `expired`
      (the token) or `error`, and a Problem as data.
  - name: queries
    description: |
      Read many groups and rankings at one revision; see docs/using/queries.md.

      A query, and the read of a group, can be live; see docs/reference/queries.md. A request with `wait` or `version` is a long
      poll. With `Accept: text/event-stream` the response is a stream of server-sent events. The first has the response as data. For a
      query, later ones have `{"changed":{"<index>":<result>}}`, and for a group the response again. Messages of the types
      `progress`, `expired` and `error` are as for rankings.
  - name: watches
    description: |
      Get every change once and in order. A long poll responds when there is an event after the position, or when the time
      is over. Its response has the position for the next request.

      With `Accept: text/event-stream` the response is a stream of server-sent events with one message for each revision. The
      `data` of a message is the same as the response to a long poll. Its `id` is the position, which `Last-Event-ID` takes.
      Without events there is a message of type `progress` at least every 9 s. When the token expires, the last message has
      the type `expired`, no `id`, and a Problem as data.
  - name: cluster
    description: Show the cluster and change its members.
  - name: original
    description: |
      The server API of Tencent Cloud Chat, for programs written for it; see docs/using/original-api.md. All responses have status
      200, even errors.
  - name: process
    description: Show the state of one node. These need no token.

paths:
  /v1/groups/{group}/counters:
    parameters:
      - $ref: "#/components/parameters/Group"
    get:
      operationId: readCounters
      x-tally-role: user
      tags: [counters]
      summary: Read some or all counters of a group
      description: |
        Keys that do not exist are absent. A group without counters has `modRevision` 0. The read can be live, as a query.
      parameters:
        - $ref: "#/components/parameters/KeysParameter"
        - name: user
          in: query
          description: Add this user's contribution to each counter, in `contributions`.
          schema: {$ref: "#/components/schemas/User"}
        - $ref: "#/components/parameters/RankWait"
        - $ref: "#/components/parameters/VersionParameter"
        - $ref: "#/components/parameters/Prefer"
        - $ref: "#/components/parameters/Consistency"
        - $ref: "#/components/parameters/Int64Parameter"
        - $ref: "#/components/parameters/IfChanged"
      responses:
        "200":
          description: The counters of the group at one revision.
          headers:
            ETag:
              description: The group's modRevision in quotation marks, for If-Match. A live read has none, and a public response has a hash.
              schema: {type: string, pattern: '^"[0-9]+"$'}
            X-Request-Id: {$ref: "#/components/headers/RequestID"}
            Cache-Control: {$ref: "#/components/headers/CacheControl"}
            RateLimit: {$ref: "#/components/headers/RateLimit"}
            RateLimit-Policy: {$ref: "#/components/headers/RateLimitPolicy"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Reading"}
          x-tally-other-content:
            text/event-stream:
              schema: {type: string}
        "304": {description: The group has not changed.}
        default: {$ref: "#/components/responses/ProblemReply"}
    put:
      operationId: setCounters
      x-tally-role: user
      tags: [counters]
      summary: Set several counters
      description: Other counters of the group stay as they are. Either all given counters are set or none.
      parameters:
        - $ref: "#/components/parameters/Int64Parameter"
        - $ref: "#/components/parameters/IfMatch"
        - $ref: "#/components/parameters/IfNoneMatch"
        - $ref: "#/components/parameters/IdempotencyKey"
      requestBody: {$ref: "#/components/requestBodies/CountersBody"}
      responses:
        "200": {$ref: "#/components/responses/Change"}
        default: {$ref: "#/components/responses/ProblemReply"}
    delete:
      operationId: deleteCounters
      x-tally-role: user
      tags: [counters]
      summary: Delete some or all counters of a group
      description: |
        Send either `key` or `all=true`. Keys that do not exist are no error, but an empty `key=` is.
      parameters:
        - $ref: "#/components/parameters/KeysParameter"
        - name: all
          in: query
          description: Delete every counter of the group, instead of some keys.
          schema: {type: boolean, default: false}
        - $ref: "#/components/parameters/Int64Parameter"
        - $ref: "#/components/parameters/IdempotencyKey"
      responses:
        "200": {$ref: "#/components/responses/Removal"}
        default: {$ref: "#/components/responses/ProblemReply"}

  /v1/groups/{group}/increase:
    parameters:
      - $ref: "#/components/parameters/Group"
    post:
      operationId: increaseCounters
      x-tally-role: user
      tags: [counters]
      summary: Increase several counters
      description: Each counter by its own number. A counter that does not exist starts at 0. Either all change or none.
      parameters:
        - $ref: "#/components/parameters/Int64Parameter"
        - $ref: "#/components/parameters/IdempotencyKey"
      requestBody: {$ref: "#/components/requestBodies/CountersBody"}
      responses:
        "200": {$ref: "#/components/responses/Change"}
        default: {$ref: "#/components/responses/ProblemReply"}

  /v1/groups/{group}/decrease:
    parameters:
      - $ref: "#/components/parameters/Group"
    post:
      operationId: decreaseCounters
      x-tally-role: user
      tags: [counters]
      summary: Decrease several counters
      description: Each counter by its own number. A counter that does not exist starts at 0. Either all change or none.
      parameters:
        - $ref: "#/components/parameters/Int64Parameter"
        - $ref: "#/components/parameters/IdempotencyKey"
      requestBody: {$ref: "#/components/requestBodies/CountersBody"}
      responses:
        "200": {$ref: "#/components/responses/Change"}
        default: {$ref: "#/components/responses/ProblemReply"}

  /v1/groups/{group}/counters/{key}:
    parameters:
      - $ref: "#/components/parameters/Group"
      - $ref: "#/components/parameters/KeyParameter"
    get:
      operationId: readCounter
      x-tally-role: user
      tags: [counters]
      summary: Read one counter
      description: "The error is `counter_not_found` if it does not exist. `Accept: text/plain` gives just the number."
      parameters:
        - $ref: "#/components/parameters/Consistency"
        - $ref: "#/components/parameters/Int64Parameter"
        - $ref: "#/components/parameters/IfChanged"
      responses:
        "200":
          description: The counter.
          headers:
            ETag:
              description: The group's modRevision in quotation marks, for If-Match. A public response has a hash.
              schema: {type: string, pattern: '^"[0-9]+"$'}
            X-Request-Id: {$ref: "#/components/headers/RequestID"}
            Cache-Control: {$ref: "#/components/headers/CacheControl"}
            RateLimit: {$ref: "#/components/headers/RateLimit"}
            RateLimit-Policy: {$ref: "#/components/headers/RateLimitPolicy"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/CounterReading"}
          x-tally-other-content:
            text/plain:
              schema: {type: string, pattern: '^-?(0|[1-9][0-9]*)\n$'}
        "304": {description: The group has not changed.}
        default: {$ref: "#/components/responses/ProblemReply"}
    put:
      operationId: setCounter
      x-tally-role: user
      tags: [counters]
      summary: Set one counter
      parameters:
        - $ref: "#/components/parameters/Int64Parameter"
        - $ref: "#/components/parameters/IdempotencyKey"
        - $ref: "#/components/parameters/IfMatch"
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/ValueBody"}
      responses:
        "200": {$ref: "#/components/responses/CounterChange"}
        default: {$ref: "#/components/responses/ProblemReply"}
    delete:
      operationId: deleteCounter
      x-tally-role: user
      tags: [counters]
      summary: Delete one counter
      description: A key that does not exist is no error.
      parameters:
        - $ref: "#/components/parameters/Int64Parameter"
        - $ref: "#/components/parameters/IdempotencyKey"
      responses:
        "200": {$ref: "#/components/responses/Removal"}
        default: {$ref: "#/components/responses/ProblemReply"}

  /v1/groups/{group}/counters/{key}/increase:
    parameters:
      - $ref: "#/components/parameters/Group"
      - $ref: "#/components/parameters/KeyParameter"
    post:
      operationId: increaseCounter
      x-tally-role: user
      tags: [counters]
      summary: Increase one counter
      description: By `value`, or by 1 without a body. A counter that does not exist starts at 0.
      parameters:
        - $ref: "#/components/parameters/Int64Parameter"
        - $ref: "#/components/parameters/IdempotencyKey"
      requestBody: {$ref: "#/components/requestBodies/Operand"}
      responses:
        "200": {$ref: "#/components/responses/CounterChange"}
        default: {$ref: "#/components/responses/ProblemReply"}

  /v1/groups/{group}/counters/{key}/decrease:
    parameters:
      - $ref: "#/components/parameters/Group"
      - $ref: "#/components/parameters/KeyParameter"
    post:
      operationId: decreaseCounter
      x-tally-role: user
      tags: [counters]
      summary: Decrease one counter
      description: By `value`, or by 1 without a body. A counter that does not exist starts at 0.
      parameters:
        - $ref: "#/components/parameters/Int64Parameter"
        - $ref: "#/components/parameters/IdempotencyKey"
      requestBody: {$ref: "#/components/requestBodies/Operand"}
      responses:
        "200": {$ref: "#/components/responses/CounterChange"}
        default: {$ref: "#/components/responses/ProblemReply"}

  /v1/batch:
    post:
      operationId: batch
      x-tally-role: user
      tags: [counters]
      summary: Batch changes of several groups, all or none
      description: Operations are applied in order. An error has the index of its operation.
      parameters:
        - $ref: "#/components/parameters/Int64Parameter"
        - $ref: "#/components/parameters/IdempotencyKey"
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [operations]
              properties:
                operations:
                  type: array
                  minItems: 1
                  maxItems: 1000
                  items: {$ref: "#/components/schemas/Operation"}
      responses:
        "200":
          description: The result of each operation, in order.
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestID"}
            Idempotent-Replayed: {$ref: "#/components/headers/Replayed"}
            RateLimit: {$ref: "#/components/headers/RateLimit"}
            RateLimit-Policy: {$ref: "#/components/headers/RateLimitPolicy"}
          content:
            application/json:
              schema:
                type: object
                required: [revision, results]
                properties:
                  revision: {$ref: "#/components/schemas/Revision"}
                  results:
                    type: array
                    items: {$ref: "#/components/schemas/OperationResult"}
        default: {$ref: "#/components/responses/ProblemReply"}

  /v1/bulk:
    post:
      operationId: bulk
      x-tally-role: user
      tags: [counters]
      summary: Send a bulk of independent changes
      description: >-
        Each change is a batch of its own, with its own idempotency key, permissions and result. No
        order is promised. The status is 200 even if changes fail. A user can send 100 changes, and
        each counts towards the rate limit.
      parameters:
        - $ref: "#/components/parameters/Int64Parameter"
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [changes]
              properties:
                changes:
                  type: array
                  minItems: 1
                  maxItems: 1000
                  items:
                    type: object
                    additionalProperties: false
                    required: [operations]
                    properties:
                      idempotencyKey:
                        description: As the header `Idempotency-Key` of a batch.
                        type: string
                        minLength: 1
                        maxLength: 128
                      operations:
                        type: array
                        minItems: 1
                        maxItems: 1000
                        items: {$ref: "#/components/schemas/Operation"}
      responses:
        "200":
          description: The result of each change, in the order of the request.
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestID"}
            RateLimit: {$ref: "#/components/headers/RateLimit"}
            RateLimit-Policy: {$ref: "#/components/headers/RateLimitPolicy"}
          content:
            application/json:
              schema:
                type: object
                required: [results]
                properties:
                  results:
                    type: array
                    items:
                      description: Has either `revision` and `results`, or `error`.
                      type: object
                      properties:
                        revision: {$ref: "#/components/schemas/Revision"}
                        results:
                          type: array
                          items: {$ref: "#/components/schemas/OperationResult"}
                        error: {$ref: "#/components/schemas/Problem"}
                        retryAfter:
                          description: As the header `Retry-After`, in seconds.
                          type: integer
                          minimum: 1
                        busy:
                          description: The node has too much work, so a request for this change alone would not help.
                          type: boolean
                        replayed:
                          description: As the header `Idempotent-Replayed`.
                          type: boolean
        default: {$ref: "#/components/responses/ProblemReply"}

  /v1/batch/check:
    post:
      operationId: checkBatch
      x-tally-role: user
      tags: [counters]
      summary: Check the form and the permissions of a batch, without applying it
      description: It does not look at the counters, so the batch can still fail, at a bound for example.
      parameters:
        - $ref: "#/components/parameters/Int64Parameter"
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [operations]
              properties:
                operations:
                  type: array
                  minItems: 1
                  maxItems: 1000
                  items: {$ref: "#/components/schemas/Operation"}
      responses:
        "200":
          description: The caller may send the batch.
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestID"}
          content:
            application/json:
              schema: {type: object}
        default: {$ref: "#/components/responses/ProblemReply"}

  /v1/query:
    post:
      operationId: query
      x-tally-role: user
      tags: [queries]
      summary: Read many groups and rankings at one revision, once or live
      description: It counts as one read. A part that is refused or not ready has `error` in its place.
      parameters:
        - $ref: "#/components/parameters/RankWait"
        - $ref: "#/components/parameters/VersionParameter"
        - $ref: "#/components/parameters/Prefer"
        - $ref: "#/components/parameters/Consistency"
        - $ref: "#/components/parameters/Int64Parameter"
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [reads]
              properties:
                user:
                  description: The default for `user` in all parts that take it.
                  $ref: "#/components/schemas/User"
                reads:
                  description: A user can name 100 parts. All parts together can ask for 2,000 entries of rankings.
                  type: array
                  minItems: 1
                  maxItems: 1000
                  items: {$ref: "#/components/schemas/QueryPart"}
      responses:
        "200":
          description: One result for each part.
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestID"}
            RateLimit: {$ref: "#/components/headers/RateLimit"}
            RateLimit-Policy: {$ref: "#/components/headers/RateLimitPolicy"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/QueryResults"}
          x-tally-other-content:
            text/event-stream:
              schema: {type: string}
        default: {$ref: "#/components/responses/ProblemReply"}

  /v1/groups/{group}/holds:
    parameters:
      - $ref: "#/components/parameters/Group"
    get:
      operationId: listHolds
      x-tally-role: user
      tags: [counters]
      summary: List the holds of a group
      description: Their order does not change. A hold that begins or ends meanwhile can be missing.
      parameters:
        - name: limit
          in: query
          description: How many holds the response can have.
          schema: {type: integer, minimum: 1, maximum: 1000, default: 100}
        - name: cursor
          in: query
          description: "`next` of an earlier response, unchanged."
          schema: {type: string}
        - $ref: "#/components/parameters/Int64Parameter"
      responses:
        "200":
          description: Holds, and `next` if there are more.
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestID"}
            RateLimit: {$ref: "#/components/headers/RateLimit"}
            RateLimit-Policy: {$ref: "#/components/headers/RateLimitPolicy"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/HoldPage"}
        default: {$ref: "#/components/responses/ProblemReply"}

  /v1/groups/{group}/holds/{id}:
    parameters:
      - $ref: "#/components/parameters/Group"
      - $ref: "#/components/parameters/Hold"
    get:
      operationId: readHold
      x-tally-role: user
      tags: [counters]
      summary: Read one hold
      description: A hold that has ended or never existed is `hold_not_found`.
      parameters:
        - $ref: "#/components/parameters/Int64Parameter"
      responses:
        "200":
          description: The hold, with an element for each of its counters.
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestID"}
            RateLimit: {$ref: "#/components/headers/RateLimit"}
            RateLimit-Policy: {$ref: "#/components/headers/RateLimitPolicy"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/HoldPage"}
        default: {$ref: "#/components/responses/ProblemReply"}
    delete:
      operationId: releaseHold
      x-tally-role: service
      tags: [counters]
      summary: Release a hold, and undo its change
      description: For ten minutes after a confirm, the error is `hold_confirmed`.
      parameters:
        - $ref: "#/components/parameters/IdempotencyKey"
      responses:
        "200": {$ref: "#/components/responses/EndOfHold"}
        default: {$ref: "#/components/responses/ProblemReply"}

  /v1/groups/{group}/holds/{id}/confirm:
    parameters:
      - $ref: "#/components/parameters/Group"
      - $ref: "#/components/parameters/Hold"
    post:
      operationId: confirmHold
      x-tally-role: service
      tags: [counters]
      summary: Confirm a hold, and keep its change
      description: If its time was up, the change is undone, and the error is `hold_not_found`.
      parameters:
        - $ref: "#/components/parameters/IdempotencyKey"
      requestBody:
        required: false
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [counters]
              properties:
                counters: {$ref: "#/components/schemas/Used"}
      responses:
        "200": {$ref: "#/components/responses/EndOfHold"}
        default: {$ref: "#/components/responses/ProblemReply"}

  /v1/groups/{group}/counters/{key}/contributions/{user}:
    parameters:
      - $ref: "#/components/parameters/Group"
      - $ref: "#/components/parameters/KeyParameter"
      - $ref: "#/components/parameters/UserParameter"
    get:
      operationId: readContribution
      x-tally-role: user
      tags: [contributions]
      summary: Read a user's contribution
      description: The value is 0 if there is none, also if the counter does not exist.
      parameters:
        - $ref: "#/components/parameters/Consistency"
        - $ref: "#/components/parameters/Int64Parameter"
        - $ref: "#/components/parameters/IfPublicChanged"
      responses:
        "200": {$ref: "#/components/responses/ContributionReply"}
        "304": {description: The public response has not changed.}
        default: {$ref: "#/components/responses/ProblemReply"}
    put:
      operationId: contribute
      x-tally-role: user
      tags: [contributions]
      summary: Set a user's contribution
      description: The counter changes by the difference, so the request can be repeated. 0 removes the contribution.
      parameters:
        - $ref: "#/components/parameters/Int64Parameter"
        - $ref: "#/components/parameters/IdempotencyKey"
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/ContributionBody"}
      responses:
        "200": {$ref: "#/components/responses/ContributionReply"}
        default: {$ref: "#/components/responses/ProblemReply"}
    delete:
      operationId: withdraw
      x-tally-role: user
      tags: [contributions]
      summary: Remove a user's contribution
      description: It is subtracted from the counter. A contribution that does not exist is no error.
      parameters:
        - $ref: "#/components/parameters/Int64Parameter"
        - $ref: "#/components/parameters/IdempotencyKey"
      responses:
        "200": {$ref: "#/components/responses/ContributionReply"}
        default: {$ref: "#/components/responses/ProblemReply"}

  /v1/groups/{group}/counters/{key}/contributions/{user}/increase:
    parameters:
      - $ref: "#/components/parameters/Group"
      - $ref: "#/components/parameters/KeyParameter"
      - $ref: "#/components/parameters/UserParameter"
    post:
      operationId: increaseContribution
      x-tally-role: user
      tags: [contributions]
      summary: Increase a user's contribution, and the counter
      description: By `value`, or by 1 without a body.
      parameters:
        - $ref: "#/components/parameters/Int64Parameter"
        - $ref: "#/components/parameters/IdempotencyKey"
      requestBody:
        required: false
        content:
          application/json:
            schema: {$ref: "#/components/schemas/ContributionBody"}
      responses:
        "200": {$ref: "#/components/responses/ContributionReply"}
        default: {$ref: "#/components/responses/ProblemReply"}

  /v1/contributions/{user}:
    parameters:
      - $ref: "#/components/parameters/UserParameter"
    get:
      operationId: listContributions
      x-tally-role: service
      tags: [contributions]
      summary: List all contributions of a user
      description: |
        One request searches a bounded number of counters. If the response has `next`, send the same request with this `cursor`,
        even if the list is empty.
      parameters:
        - name: limit
          in: query
          description: How many contributions the response can have.
          schema: {type: integer, minimum: 1, maximum: 1000, default: 100}
        - $ref: "#/components/parameters/Cursor"
        - $ref: "#/components/parameters/Int64Parameter"
      responses:
        "200":
          description: The contributions that were found, and `next` if the search has not ended.
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestID"}
          content:
            application/json:
              schema:
                type: object
                required: [user, contributions]
                properties:
                  user: {$ref: "#/components/schemas/User"}
                  contributions:
                    type: array
                    maxItems: 1000
                    items:
                      type: object
                      required: [group, key, value, counter, contributors]
                      properties:
                        group: {$ref: "#/components/schemas/GroupID"}
                        key: {$ref: "#/components/schemas/Key"}
                        value: {$ref: "#/components/schemas/Value"}
                        counter: {$ref: "#/components/schemas/Value"}
                        contributors: {type: integer, minimum: 0}
                        expires: {type: string, format: date-time}
                  next: {type: string, minLength: 1}
        default: {$ref: "#/components/responses/ProblemReply"}
    delete:
      operationId: withdrawAll
      x-tally-role: service
      tags: [contributions]
      summary: Remove all contributions of a user
      description: |
        One request removes up to 1,000 contributions, all or none. If the response has `next`, send the same request with this
        `cursor`, even if nothing was removed. It can be repeated, and takes no idempotency key.
      parameters:
        - $ref: "#/components/parameters/Cursor"
      responses:
        "200":
          description: How many contributions were removed, and `next` if the search has not ended.
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestID"}
          content:
            application/json:
              schema:
                type: object
                required: [user, withdrawn]
                properties:
                  user: {$ref: "#/components/schemas/User"}
                  withdrawn: {type: integer, minimum: 0, maximum: 1000}
                  next: {type: string, minLength: 1}
        default: {$ref: "#/components/responses/ProblemReply"}

  /v1/guests:
    post:
      operationId: createGuest
      security: []
      tags: [contributions]
      summary: Get a guest, or renew its token
      description: |
        Without a token, the response has a new guest. With the token of a guest as bearer token, it has the same guest and a new
        token. Tokens are valid for 365 days on all nodes. Nodes without `--guest-secret-file` respond with `route_not_found`. See
        docs/using/visitors.md.
      responses:
        "200":
          description: The name of the guest, and its token.
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestID"}
          content:
            application/json:
              schema:
                type: object
                required: [user, token]
                properties:
                  user: {$ref: "#/components/schemas/User"}
                  token: {type: string, minLength: 1}
        default: {$ref: "#/components/responses/ProblemReply"}

  /v1/groups/{group}/counters/{key}/contributions:
    parameters:
      - $ref: "#/components/parameters/Group"
      - $ref: "#/components/parameters/KeyParameter"
    get:
      operationId: listContributors
      x-tally-role: user
      tags: [rankings]
      summary: Rank the contributors of a counter
      description: A counter that does not exist has none.
      parameters:
        - $ref: "#/components/parameters/RankLimit"
        - $ref: "#/components/parameters/Order"
        - $ref: "#/components/parameters/Around"
        - $ref: "#/components/parameters/Cursor"
        - $ref: "#/components/parameters/RankWait"
        - $ref: "#/components/parameters/VersionParameter"
        - $ref: "#/components/parameters/Prefer"
        - $ref: "#/components/parameters/Consistency"
        - $ref: "#/components/parameters/Int64Parameter"
        - $ref: "#/components/parameters/IfPublicChanged"
      responses:
        "200":
          description: A page of the ranking.
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestID"}
            RateLimit: {$ref: "#/components/headers/RateLimit"}
            RateLimit-Policy: {$ref: "#/components/headers/RateLimitPolicy"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/ContributorPage"}
          x-tally-other-content:
            text/event-stream:
              schema: {type: string}
        "304": {description: The public response has not changed.}
        default: {$ref: "#/components/responses/ProblemReply"}

  /v1/rankings/{name}:
    parameters:
      - $ref: "#/components/parameters/RankingNameParameter"
    get:
      operationId: readRanking
      x-tally-role: user
      tags: [rankings]
      summary: Read a ranking of groups
      description: The error is `ranking_not_found` if it is not declared, and `ranking_not_ready` while this node builds it.
      parameters:
        - $ref: "#/components/parameters/RankLimit"
        - $ref: "#/components/parameters/Order"
        - $ref: "#/components/parameters/Around"
        - $ref: "#/components/parameters/Cursor"
        - $ref: "#/components/parameters/RankWait"
        - $ref: "#/components/parameters/VersionParameter"
        - $ref: "#/components/parameters/Prefer"
        - $ref: "#/components/parameters/Consistency"
        - $ref: "#/components/parameters/Int64Parameter"
        - $ref: "#/components/parameters/IfPublicChanged"
      responses:
        "200":
          description: A page of the ranking.
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestID"}
            RateLimit: {$ref: "#/components/headers/RateLimit"}
            RateLimit-Policy: {$ref: "#/components/headers/RateLimitPolicy"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/RankingPage"}
          x-tally-other-content:
            text/event-stream:
              schema: {type: string}
        "304": {description: The public response has not changed.}
        default: {$ref: "#/components/responses/ProblemReply"}
    put:
      operationId: declareRanking
      x-tally-role: service
      tags: [rankings]
      summary: Declare a ranking of groups, or replace it
      description: It can be repeated, and takes no idempotency key. A cluster has up to 64 rankings.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [prefix, key]
              properties:
                prefix: {$ref: "#/components/schemas/RankingPrefix"}
                key: {$ref: "#/components/schemas/Key"}
      responses:
        "200":
          description: The declaration.
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestID"}
          content:
            application/json:
              schema:
                type: object
                required: [name, prefix, key]
                properties:
                  name: {$ref: "#/components/schemas/RankingName"}
                  prefix: {$ref: "#/components/schemas/RankingPrefix"}
                  key: {$ref: "#/components/schemas/Key"}
        default: {$ref: "#/components/responses/ProblemReply"}
    delete:
      operationId: deleteRanking
      x-tally-role: service
      tags: [rankings]
      summary: Delete a ranking of groups
      description: The counters stay. A ranking that does not exist is no error.
      responses:
        "200":
          description: The ranking does not exist any more.
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestID"}
          content:
            application/json:
              schema:
                type: object
                required: [name]
                properties:
                  name: {$ref: "#/components/schemas/RankingName"}
        default: {$ref: "#/components/responses/ProblemReply"}

  /v1/rankings:
    get:
      operationId: listRankings
      x-tally-role: service
      tags: [rankings]
      summary: List the rankings of groups
      description: Sorted by name. Rankings that the caller may not read are absent.
      responses:
        "200":
          description: The rankings.
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestID"}
          content:
            application/json:
              schema:
                type: object
                required: [rankings]
                properties:
                  rankings:
                    type: array
                    maxItems: 64
                    items:
                      type: object
                      required: [name, prefix, key, ready, count]
                      properties:
                        name: {$ref: "#/components/schemas/RankingName"}
                        prefix: {$ref: "#/components/schemas/RankingPrefix"}
                        key: {$ref: "#/components/schemas/Key"}
                        ready:
                          description: False while this node builds the ranking. `count` is then incomplete.
                          type: boolean
                        count: {$ref: "#/components/schemas/Count"}
        default: {$ref: "#/components/responses/ProblemReply"}

  /v1/groups:
    get:
      operationId: listGroups
      x-tally-role: service
      tags: [counters]
      summary: List groups
      description: Sorted by the bytes of their IDs. Groups without counters do not exist.
      parameters:
        - name: prefix
          in: query
          description: Only groups whose ID starts with this.
          schema: {type: string}
        - name: limit
          in: query
          description: How many groups the response can have.
          schema: {type: integer, minimum: 1, maximum: 1000, default: 100}
        - name: cursor
          in: query
          description: "`next` of an earlier response, unchanged."
          schema: {type: string}
        - name: counters
          in: query
          description: Whether the groups have their counters.
          schema: {type: boolean, default: false}
        - $ref: "#/components/parameters/Int64Parameter"
      responses:
        "200":
          description: Groups, and `next` if there are more.
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestID"}
          content:
            application/json:
              schema:
                type: object
                required: [revision, groups]
                properties:
                  revision:
                    description: Each group is as it was at this revision or later.
                    allOf: [{$ref: "#/components/schemas/Revision"}]
                  groups:
                    type: array
                    maxItems: 1000
                    items:
                      type: object
                      required: [group, size, modRevision]
                      properties:
                        group: {$ref: "#/components/schemas/GroupID"}
                        size: {type: integer, minimum: 1, maximum: 20}
                        modRevision: {$ref: "#/components/schemas/Revision"}
                        counters: {$ref: "#/components/schemas/Counters"}
                        expires: {$ref: "#/components/schemas/Expires"}
                  next: {type: string, minLength: 1}
        default: {$ref: "#/components/responses/ProblemReply"}
    delete:
      operationId: deleteGroups
      x-tally-role: service
      tags: [counters]
      summary: Delete all groups with a prefix
      description: |
        One request deletes up to 1,000 groups, all or none. If the response has `next`, send the same request with this `cursor`.
        It can be repeated, and takes no idempotency key.
      parameters:
        - name: prefix
          in: query
          description: Only groups whose ID starts with this. It must not be empty.
          schema: {type: string, minLength: 1}
        - name: all
          in: query
          description: Delete every group, instead of a prefix.
          schema: {type: boolean, default: false}
        - name: limit
          in: query
          description: How many groups one request deletes at most.
          schema: {type: integer, minimum: 1, maximum: 1000, default: 1000}
        - name: cursor
          in: query
          description: "`next` of an earlier response, unchanged."
          schema: {type: string}
      responses:
        "200":
          description: How many groups were deleted, and `next` if there are more.
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestID"}
            RateLimit: {$ref: "#/components/headers/RateLimit"}
            RateLimit-Policy: {$ref: "#/components/headers/RateLimitPolicy"}
          content:
            application/json:
              schema:
                type: object
                required: [revision, deletedGroups]
                properties:
                  revision: {$ref: "#/components/schemas/Revision"}
                  deletedGroups: {type: integer, minimum: 0, maximum: 1000}
                  next: {type: string, minLength: 1}
        default: {$ref: "#/components/responses/ProblemReply"}

  /v1/groups/{group}/watch:
    parameters:
      - $ref: "#/components/parameters/Group"
    get:
      operationId: watchGroup
      x-tally-role: user
      tags: [watches]
      summary: Watch one group
      parameters:
        - name: after
          in: query
          description: |
            The `cursor` of an earlier watch or the `revision` of any response, to get all later events. `now` starts with the next
            event. Without it the first event is a `reset` with the state of the group.
          schema: {type: string, pattern: '^(now|(0|[1-9][0-9]*)(-[0-9a-f]{8})?)$'}
        - name: cursor
          in: query
          description: The `cursor` of an earlier response, as for the other watches. It overrides `after`.
          schema: {type: string}
        - $ref: "#/components/parameters/Wait"
        - $ref: "#/components/parameters/Confirms"
        - $ref: "#/components/parameters/Once"
        - $ref: "#/components/parameters/KeysParameter"
        - $ref: "#/components/parameters/Int64Parameter"
        - $ref: "#/components/parameters/LastEventID"
        - $ref: "#/components/parameters/Prefer"
      responses:
        "200":
          description: The events, possibly none, and the position for the next request.
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestID"}
            Cache-Control: {$ref: "#/components/headers/NoStore"}
            Preference-Applied: {$ref: "#/components/headers/PreferenceApplied"}
            RateLimit: {$ref: "#/components/headers/RateLimit"}
            RateLimit-Policy: {$ref: "#/components/headers/RateLimitPolicy"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/WatchReply"}
          x-tally-other-content:
            text/event-stream:
              schema: {type: string}
        default: {$ref: "#/components/responses/ProblemReply"}

  /v1/watch:
    get:
      operationId: watchGroups
      x-tally-role: user
      tags: [watches]
      summary: Watch up to 1,000 groups, or all with a prefix, on one connection
      description: |
        Name either groups or a prefix. A prefix needs the role `service`. Its watch has no `reset`: without a cursor it starts
        with the next event, and if the node no longer has all events after the cursor, the response is 410 `position_too_old`.
      parameters:
        - name: group
          in: query
          description: A group ID; repeat the parameter for several.
          style: form
          explode: true
          schema:
            type: array
            minItems: 1
            maxItems: 1000
            uniqueItems: true
            items: {$ref: "#/components/schemas/GroupID"}
        - name: prefix
          in: query
          description: Watch all groups whose ID starts with this, also new ones. An empty prefix means all groups.
          schema: {type: string}
        - name: cursor
          in: query
          description: |
            `cursor` of an earlier response, unchanged. Groups that were watched then continue. All others begin with a `reset`. For
            a prefix, the `revision` of any response is a cursor, too.
          schema: {$ref: "#/components/schemas/WatchCursor"}
        - name: since
          in: query
          description: |
            With `prefix`: start with the first change at or after this time, unless there is a cursor. The nodes need `--history`.
          schema: {type: string, format: date-time}
        - $ref: "#/components/parameters/Wait"
        - $ref: "#/components/parameters/Confirms"
        - $ref: "#/components/parameters/Once"
        - $ref: "#/components/parameters/Int64Parameter"
        - $ref: "#/components/parameters/LastEventID"
        - $ref: "#/components/parameters/Prefer"
      responses:
        "200": {$ref: "#/components/responses/WatchMany"}
        default: {$ref: "#/components/responses/ProblemReply"}
    post:
      operationId: watchGroupsByBody
      x-tally-role: user
      tags: [watches]
      summary: Watch up to 1,000 groups or some of their counters
      description: Like GET, for many groups, and to watch only some keys of a group.
      parameters:
        - $ref: "#/components/parameters/Wait"
        - $ref: "#/components/parameters/Confirms"
        - $ref: "#/components/parameters/Once"
        - $ref: "#/components/parameters/Int64Parameter"
        - $ref: "#/components/parameters/LastEventID"
        - $ref: "#/components/parameters/Prefer"
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [groups]
              properties:
                groups:
                  type: array
                  minItems: 1
                  maxItems: 1000
                  items:
                    type: object
                    additionalProperties: false
                    required: [group]
                    properties:
                      group: {$ref: "#/components/schemas/GroupID"}
                      keys:
                        description: The keys to watch; all if absent.
                        type: array
                        minItems: 1
                        maxItems: 100
                        uniqueItems: true
                        items: {$ref: "#/components/schemas/Key"}
                cursor: {$ref: "#/components/schemas/WatchCursor"}
      responses:
        "200": {$ref: "#/components/responses/WatchMany"}
        default: {$ref: "#/components/responses/ProblemReply"}

  /v1/nodes:
    get:
      operationId: listNodes
      x-tally-role: service
      tags: [cluster]
      summary: Find the nodes and the leader
      description: For clients. A token with the claim `groups` or `may` is allowed, too.
      responses:
        "200":
          description: The members that this node knows. A restored node that waits for the old cluster to stop names no member and no cluster.
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestID"}
          content:
            application/json:
              schema:
                type: object
                required: [clusterId, node, members]
                properties:
                  clusterId: {type: string}
                  node: {$ref: "#/components/schemas/NodeID"}
                  leader: {$ref: "#/components/schemas/Leader"}
                  members:
                    type: array
                    items:
                      type: object
                      required: [id]
                      properties:
                        id: {$ref: "#/components/schemas/NodeID"}
                        url: {type: string}
        default: {$ref: "#/components/responses/ProblemReply"}

  /v1/socket:
    get:
      operationId: openSocket
      security: []
      tags: [watches]
      summary: Carry live queries and watches of groups on one WebSocket
      description: |
        The handshake of a WebSocket (RFC 6455). It needs no token, because that comes in the first message. A request with an
        `Origin` that may not change anything is refused. docs/using/socket.md describes the messages.
      parameters:
        - $ref: "#/components/parameters/Int64Parameter"
      responses:
        "101":
          description: The connection is now a WebSocket.
        default: {$ref: "#/components/responses/ProblemReply"}

  /v1/cluster:
    get:
      operationId: readCluster
      x-tally-role: admin
      tags: [cluster]
      summary: Show the cluster
      responses:
        "200": {$ref: "#/components/responses/ClusterReply"}
        default: {$ref: "#/components/responses/ProblemReply"}

  /v1/cluster/overview:
    get:
      operationId: readOverview
      x-tally-role: admin
      tags: [cluster]
      summary: Show resources, traffic, recent elections, the most active groups and the busiest callers
      parameters:
        - name: prefix
          in: query
          description: Only active groups whose ID starts with this.
          schema: {type: string}
        - name: limit
          in: query
          description: How many active groups the response can have.
          schema: {type: integer, minimum: 1, maximum: 1000, default: 10}
      responses:
        "200":
          description: What the members report now.
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestID"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Overview"}
        default: {$ref: "#/components/responses/ProblemReply"}

  /v1/cluster/usage:
    get:
      operationId: readUsage
      x-tally-role: admin
      tags: [cluster]
      summary: Measure the memory of groups by the next part of their IDs
      description: One response measures up to 50,000 groups. Add up the parts and totals of all pages.
      parameters:
        - name: prefix
          in: query
          description: Only groups whose ID starts with this.
          schema: {type: string}
        - name: separators
          in: query
          description: The printable ASCII characters that end a part.
          schema: {type: string, minLength: 1, maxLength: 16, default: ":/"}
        - name: depth
          in: query
          description: How many separators after the prefix a part includes.
          schema: {type: integer, minimum: 1, maximum: 16, default: 1}
        - name: limit
          in: query
          description: How many of the largest parts the response has.
          schema: {type: integer, minimum: 1, maximum: 1000, default: 20}
        - $ref: "#/components/parameters/Cursor"
      responses:
        "200":
          description: One page.
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestID"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/UsagePage"}
        default: {$ref: "#/components/responses/ProblemReply"}

  /v1/cluster/members:
    post:
      operationId: addMember
      x-tally-role: admin
      tags: [cluster]
      summary: Add a running node to the cluster
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [id, peerAddr]
              properties:
                id: {$ref: "#/components/schemas/NodeID"}
                peerAddr:
                  description: Host and port at which the other nodes reach it.
                  type: string
                voter:
                  type: boolean
                  default: true
      responses:
        "200": {$ref: "#/components/responses/ClusterReply"}
        default: {$ref: "#/components/responses/ProblemReply"}

  /v1/cluster/members/{id}:
    parameters:
      - name: id
        in: path
        required: true
        schema: {$ref: "#/components/schemas/NodeID"}
    delete:
      operationId: removeMember
      x-tally-role: admin
      tags: [cluster]
      summary: Remove a member from the cluster
      description: Its ID can never be used by another node.
      responses:
        "200": {$ref: "#/components/responses/ClusterReply"}
        default: {$ref: "#/components/responses/ProblemReply"}

  /v1/cluster/leader:
    post:
      operationId: transferLeadership
      x-tally-role: admin
      tags: [cluster]
      summary: Transfer leadership
      description: >-
        To the given member, or to any other voter without a body. The transfer does not last if a
        healthy voter has a higher `leaderPriority`.
      requestBody:
        required: false
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [id]
              properties:
                id: {$ref: "#/components/schemas/NodeID"}
      responses:
        "200": {$ref: "#/components/responses/ClusterReply"}
        default: {$ref: "#/components/responses/ProblemReply"}

  /v1/cluster/level:
    post:
      operationId: changeLevel
      x-tally-role: admin
      tags: [cluster]
      summary: Raise the cluster level after an upgrade, or hold it
      description: >-
        Without a body, the level rises to the highest one that all members know. This cannot be
        undone.
      requestBody:
        required: false
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                hold:
                  description: Keep the level as it is until the next request without this.
                  type: boolean
                  default: false
      responses:
        "200": {$ref: "#/components/responses/ClusterReply"}
        default: {$ref: "#/components/responses/ProblemReply"}

  /v1/backup:
    get:
      operationId: backup
      x-tally-role: admin
      tags: [cluster]
      summary: Download a backup of the whole cluster
      description: >-
        One consistent copy with every change that was acknowledged before the request, or with
        `consistency=stale` what this node has. `tally restore` reads it. It ends with the SHA-256 of
        everything before. If that does not match, the backup is incomplete.
      parameters:
        - $ref: "#/components/parameters/Consistency"
      responses:
        "200":
          description: The backup.
          content:
            application/octet-stream:
              schema: {type: string, format: binary}
        default: {$ref: "#/components/responses/ProblemReply"}

  /debug/pprof/{name}:
    parameters:
      - {name: name, in: path, required: true, schema: {type: string, enum: [profile, heap, allocs, goroutine], example: heap}}
    get:
      operationId: profile
      x-tally-role: admin
      tags: [process]
      summary: Download one of Go's profiles of this node
      description: "`go tool pprof` reads it. `profile` is that of the CPU."
      parameters:
        - name: seconds
          in: query
          description: For how long the CPU is profiled. Without it, 30 seconds.
          schema: {type: integer, minimum: 1, maximum: 300}
        - name: debug
          in: query
          description: With 1, the profile is text. With 2, `goroutine` lists the stack and state of each goroutine. The CPU profile ignores it.
          schema: {type: integer, minimum: 0}
        - name: gc
          in: query
          description: With 1, the node runs a garbage collection first, so that `heap` is up to date. The CPU profile ignores it.
          schema: {type: integer, minimum: 0}
      responses:
        "200":
          description: The profile. With `debug`, it is text.
          content:
            application/octet-stream:
              schema: {type: string, format: binary}
          x-tally-other-content:
            text/plain:
              schema: {type: string}
        default: {$ref: "#/components/responses/ProblemReply"}

  /v4/group_open_http_svc/update_group_counter:
    post:
      operationId: originalUpdate
      x-tally-role: service
      tags: [original]
      summary: Set, increase or decrease counters of a group
      description: Either all change or none. The response has the new values in the order of the request.
      parameters:
        - $ref: "#/components/parameters/SDKAppID"
        - $ref: "#/components/parameters/Identifier"
        - $ref: "#/components/parameters/UserSig"
        - $ref: "#/components/parameters/Random"
        - $ref: "#/components/parameters/ContentType"
        - $ref: "#/components/parameters/IdempotencyKey"
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [GroupId, GroupCounter, Mode]
              properties:
                GroupId: {$ref: "#/components/schemas/GroupID"}
                GroupCounter:
                  type: array
                  minItems: 1
                  maxItems: 20
                  items: {$ref: "#/components/schemas/OriginalInputCounter"}
                Mode: {type: string, enum: [Set, Increase, Decrease]}
      responses:
        "200": {$ref: "#/components/responses/OriginalCounters"}
        default: {$ref: "#/components/responses/ProblemReply"}

  /v4/group_open_http_svc/get_group_counter:
    post:
      operationId: originalGet
      x-tally-role: service
      tags: [original]
      summary: Read some or all counters of a group
      description: Keys that do not exist are absent. The response has the order of the request, or is sorted by key.
      parameters:
        - $ref: "#/components/parameters/SDKAppID"
        - $ref: "#/components/parameters/Identifier"
        - $ref: "#/components/parameters/UserSig"
        - $ref: "#/components/parameters/Random"
        - $ref: "#/components/parameters/ContentType"
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [GroupId]
              properties:
                GroupId: {$ref: "#/components/schemas/GroupID"}
                GroupCounterKeys:
                  description: All if absent or empty.
                  type: array
                  minItems: 0
                  maxItems: 100
                  uniqueItems: true
                  items: {$ref: "#/components/schemas/Key"}
      responses:
        "200": {$ref: "#/components/responses/OriginalCounters"}
        default: {$ref: "#/components/responses/ProblemReply"}

  /v4/group_open_http_svc/delete_group_counter:
    post:
      operationId: originalDelete
      x-tally-role: service
      tags: [original]
      summary: Delete some or all counters of a group
      description: Keys that do not exist are no error.
      parameters:
        - $ref: "#/components/parameters/SDKAppID"
        - $ref: "#/components/parameters/Identifier"
        - $ref: "#/components/parameters/UserSig"
        - $ref: "#/components/parameters/Random"
        - $ref: "#/components/parameters/ContentType"
        - $ref: "#/components/parameters/IdempotencyKey"
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [GroupId]
              properties:
                GroupId: {$ref: "#/components/schemas/GroupID"}
                GroupCounterKeys:
                  description: All if absent.
                  type: array
                  minItems: 1
                  maxItems: 100
                  uniqueItems: true
                  items: {$ref: "#/components/schemas/Key"}
      responses:
        "200": {$ref: "#/components/responses/OriginalDone"}
        default: {$ref: "#/components/responses/ProblemReply"}

  /livez:
    get:
      operationId: livez
      security: []
      tags: [process]
      summary: Is the process alive?
      responses:
        "200":
          description: Yes.
          content:
            text/plain:
              schema: {type: string, const: "ok\n"}
        default: {$ref: "#/components/responses/ProblemReply"}

  /readyz:
    get:
      operationId: readyz
      security: []
      tags: [process]
      summary: Is the node ready for reads?
      description: |
        The last line is `ok` or `not ready`. Before it there is a line for each failed check, or for every check with
        `?verbose`: `[+]leader n1`, `[-]caught_up applied 10, committed 500`.
      parameters:
        - {$ref: "#/components/parameters/Verbose"}
      responses:
        "200": {$ref: "#/components/responses/Ready"}
        "503": {$ref: "#/components/responses/NotReady"}
        default: {$ref: "#/components/responses/ProblemReply"}

  /readyz/writes:
    get:
      operationId: readyzWrites
      security: []
      tags: [process]
      summary: Is the node ready for reads and writes?
      description: |
        Like `/readyz`, with one more check: `[-]disk` means that the leader refuses changes because disks are nearly
        full.
      parameters:
        - {$ref: "#/components/parameters/Verbose"}
      responses:
        "200": {$ref: "#/components/responses/Ready"}
        "503": {$ref: "#/components/responses/NotReady"}
        default: {$ref: "#/components/responses/ProblemReply"}

  /metrics:
    get:
      operationId: metrics
      security: []
      tags: [process]
      summary: Metrics for Prometheus
      responses:
        "200":
          description: All metrics of the node.
          content:
            text/plain:
              schema: {type: string}
        default: {$ref: "#/components/responses/ProblemReply"}

  /openapi.yaml:
    get:
      operationId: openapi
      security: []
      tags: [process]
      summary: This description
      responses:
        "200":
          description: OpenAPI 3.1.
          content:
            application/yaml:
              schema: {}
        default: {$ref: "#/components/responses/ProblemReply"}

  /tally.js:
    get:
      operationId: script
      security: []
      tags: [process]
      summary: The JavaScript module that defines the elements tally-like and tally-count
      responses:
        "200": {$ref: "#/components/responses/FileReply"}
        "304": {description: The client has this version.}
        default: {$ref: "#/components/responses/ProblemReply"}

  /console:
    get:
      operationId: redirectToConsole
      security: []
      tags: [process]
      summary: Go to /console/
      responses:
        "308":
          description: The page is at /console/.
        default: {$ref: "#/components/responses/ProblemReply"}

  /console/:
    get:
      operationId: console
      security: []
      tags: [process]
      summary: The cluster and its groups as a web page
      responses:
        "200":
          description: The page.
          content:
            text/html: {}
        default: {$ref: "#/components/responses/ProblemReply"}

  /console/{file}:
    parameters: [{$ref: "#/components/parameters/File"}]
    get:
      operationId: consoleAsset
      security: []
      tags: [process]
      summary: A script, style sheet or image of the page
      responses:
        "200": {$ref: "#/components/responses/FileReply"}
        default: {$ref: "#/components/responses/ProblemReply"}

  /console/sdk/{file}:
    parameters: [{$ref: "#/components/parameters/File"}]
    get:
      operationId: consoleClient
      security: []
      tags: [process]
      summary: A module of the JavaScript client, for the page
      responses:
        "200": {$ref: "#/components/responses/FileReply"}
        default: {$ref: "#/components/responses/ProblemReply"}

  /console/sdk/{folder}/{file}:
    parameters:
      - {name: folder, in: path, required: true, schema: {type: string, example: calls}}
      - {$ref: "#/components/parameters/File"}
    get:
      operationId: consoleClientPart
      security: []
      tags: [process]
      summary: A module in a folder of the JavaScript client, for the page
      responses:
        "200": {$ref: "#/components/responses/FileReply"}
        default: {$ref: "#/components/responses/ProblemReply"}

  /:
    get:
      operationId: welcome
      security: []
      tags: [process]
      summary: Five lines to paste into a terminal
      responses:
        "200":
          description: Commands with this node's address.
          content:
            text/plain:
              schema: {type: string, pattern: '^# Tally .*\n(curl .*\n){5}$'}
        default: {$ref: "#/components/responses/ProblemReply"}

components:
  securitySchemes:
    token:
      type: http
      scheme: bearer
      bearerFormat: JWT
      description: |
        With `--identity jwt`, `sub` is the user, `role` is `user` (the default), `service` or `admin`, and `exp` is
        required. `x-tally-role` is the lowest role that may call an operation. Two optional claims narrow the role:
        `groups`, a list of patterns such as `room:*` or `user:{sub}`, and `may`, some of `read`, `watch`, `increase`,
        `decrease`, `set`, `delete` and `list`. Without a valid token the status is 401, and if the token does not allow the
        request 403. With `--identity none` everybody may do everything.
        The role `user` may do only what a rule in `--user-rules-file` allows, and the claims can only narrow that.
        With `--usersig-users`, a UserSig is accepted too, with the role `user`.

  parameters:
    File:
      name: file
      in: path
      required: true
      schema: {type: string, example: main.js}
    Verbose:
      name: verbose
      in: query
      allowEmptyValue: true
      schema: {type: string, enum: ["", "true", "false"]}
    Group:
      name: group
      in: path
      required: true
      description: The group ID, percent-decoded exactly once.
      schema: {$ref: "#/components/schemas/GroupID"}
    KeyParameter:
      name: key
      in: path
      required: true
      description: The key, percent-decoded exactly once.
      schema: {$ref: "#/components/schemas/Key"}
    Hold:
      name: id
      in: path
      required: true
      description: The ID of the hold, percent-decoded exactly once.
      schema: {$ref: "#/components/schemas/HoldID"}
    UserParameter:
      name: user
      in: path
      required: true
      description: The name of the user, percent-decoded exactly once.
      schema: {$ref: "#/components/schemas/User"}
    RankingNameParameter:
      name: name
      in: path
      required: true
      description: The name of the ranking, percent-decoded exactly once.
      schema: {$ref: "#/components/schemas/RankingName"}
    RankLimit:
      name: limit
      in: query
      description: How many entries the response can have.
      schema: {type: integer, minimum: 1, maximum: 1000, default: 10}
    Order:
      name: order
      in: query
      description: "`desc` puts the greatest value first, `asc` the smallest."
      schema: {type: string, enum: [desc, asc], default: desc}
    Around:
      name: around
      in: query
      description: The user or group in the middle of the page. If it is not ranked, the page is empty. It excludes `cursor`.
      schema: {type: string, minLength: 1}
    RankWait:
      name: wait
      in: query
      description: |
        Makes the request a long poll, which waits this long for a response that differs from `version`: from `0s` to `5m`, or 30
        seconds if only `version` is given. It excludes the parameters `around` and `cursor`.
      schema: {type: string}
    VersionParameter:
      name: version
      in: query
      description: "`version` of the response that the client has. If it is absent or empty, a long poll responds at once."
      allowEmptyValue: true
      schema: {type: string, pattern: "^([0-9a-f]{16})?$"}
    Cursor:
      name: cursor
      in: query
      description: "`next` of an earlier response, unchanged."
      schema: {type: string}
    KeysParameter:
      name: key
      in: query
      description: A key. Repeat the parameter for several. A read without it has all counters.
      style: form
      explode: true
      schema:
        type: array
        maxItems: 100
        uniqueItems: true
        items: {$ref: "#/components/schemas/Key"}
    Consistency:
      name: consistency
      in: query
      description: |
        `linearizable` includes every change that any node acknowledged before the request. `stale` is faster and returns what
        this node has applied, which `revision` tells.
      schema: {type: string, enum: [linearizable, stale], default: linearizable}
    Int64Parameter:
      name: int64
      in: query
      description: |
        The JSON type of values in the response. Use `string` in JavaScript, whose numbers lose digits beyond 2^53. Generated
        types describe only `number`.
      schema: {type: string, enum: [number, string], default: number}
    Wait:
      name: wait
      in: query
      description: |
        How long a long poll waits for an event, from `0s` to `5m`. Without it, up to 2 s are added to the default at
        random. Streams do not take it.
      schema: {type: string, default: 30s}
    Confirms:
      name: confirms
      in: query
      description: Also send an event `confirm` for each counter of a hold that is confirmed.
      schema: {type: boolean, default: false}
    Once:
      name: once
      in: query
      description: Also send an event `once` for each ID that a batch records in the groups, from cluster level 7 on.
      schema: {type: boolean, default: false}
    LastEventID:
      name: Last-Event-ID
      in: header
      description: The `id` of the last message, to resume a stream. It overrides the position in the URL or the body.
      schema: {type: string}
    Prefer:
      name: Prefer
      in: header
      description: "`wait=30` is the same as the parameter `wait`, in seconds (RFC 7240). The parameter overrides it. The maximum is 300. With `events=4096`, a long poll of a prefix gets that many events instead of 512, plus the rest of the last revision. The range is 512 to 4096."
      schema: {type: string}
    IfMatch:
      name: If-Match
      in: header
      description: Change the group only if its modRevision still is this ETag. Otherwise the error is `revision_mismatch`.
      schema: {type: string, examples: ['"42"', 'W/"42"']}
    IfChanged:
      name: If-None-Match
      in: header
      description: ETags of earlier reads. If the group still has one of them, the status is 304, except with `user`.
      schema: {type: string}
    IfPublicChanged:
      name: If-None-Match
      in: header
      description: ETags of earlier stale reads without a token. If the response would have one of them, the status is 304.
      schema: {type: string}
    IfNoneMatch:
      name: If-None-Match
      in: header
      description: Change the group only if it has no counters. Otherwise the error is `revision_mismatch`.
      schema: {type: string, enum: ["*"]} # with const, openapi-python-client omits the operation
    IdempotencyKey:
      name: Idempotency-Key
      in: header
      description: |
        Always send a key, even if you never retry: HTTP libraries resend requests silently.
        A request and its retries with the same key count once, on any node, and get the same result. This always holds for a
        UUIDv7 (RFC 9562), and for any other key while it is remembered. Keys of different users are different keys.
        From cluster level 4 on, a key in quotation marks is the same as without them.
      schema: {type: string, minLength: 1, maxLength: 128}
    SDKAppID:
      name: sdkappid
      in: query
      description: The application. If the node verifies UserSigs, this, identifier and usersig are required.
      schema: {type: string}
    Identifier:
      name: identifier
      in: query
      description: The caller, an administrator of the application.
      schema: {type: string}
    UserSig:
      name: usersig
      in: query
      description: The identifier's signature.
      schema: {type: string}
    Random:
      name: random
      in: query
      description: Ignored.
      schema: {type: string}
    ContentType:
      name: contenttype
      in: query
      description: The body is JSON even without the header Content-Type.
      schema: {type: string, enum: [json, ""]}

  headers:
    RequestID:
      description: The X-Request-Id of the request if it was visible ASCII of at most 128 bytes, otherwise a new one. A response that caches may share has `public`.
      required: true
      schema: {type: string, pattern: "^[!-~]{1,128}$"}
    CacheControl:
      description: "`public, max-age=1` for a stale read without a token (`--public-max-age`), otherwise `private, no-store`."
      schema:
        type: string
        x-go-type: string # oapi-codegen cannot decode a header into a union
        anyOf: [{type: string, const: "private, no-store"}, {type: string, pattern: "^public, max-age=[0-9]+$"}]
    NoStore:
      description: Responses must not be cached.
      schema: {type: string, const: "private, no-store"}
    PreferenceApplied:
      description: The waiting time, if it came from `Prefer`.
      schema: {type: string, pattern: "^wait=[0-9]+$"}
    Replayed:
      description: This is the result or the error of an earlier attempt with the same idempotency key.
      schema: {type: string, const: "true"}
    RetryAfter:
      description: Seconds to wait before a retry.
      schema: {type: string, pattern: "^[1-9][0-9]*$"}

    RateLimit:
      description: |
        What is left of the caller's limit: `r` calls within the next `t` seconds (draft-ietf-httpapi-ratelimit-headers-11,
        section 4). Only callers with a limit get it.
      schema: {type: string, pattern: '^"(mutations|reads|stale-reads)";r=[0-9]+;t=[1-9][0-9]*$'}
    RateLimitPolicy:
      description: "The caller's limit: `q` calls in any `w` seconds (the same draft, section 3)."
      schema: {type: string, pattern: '^"(mutations|reads|stale-reads)";q=[1-9][0-9]*;w=[1-9][0-9]*$'}

  requestBodies:
    CountersBody:
      required: true
      content:
        application/json:
          schema:
            type: object
            additionalProperties: false
            required: [counters]
            properties:
              counters:
                description: Keys with new values, or with the numbers by which they increase or decrease.
                type: object
                minProperties: 1
                maxProperties: 20
                propertyNames: {$ref: "#/components/schemas/Key"}
                additionalProperties: {$ref: "#/components/schemas/InputValue"}
              min: {$ref: "#/components/schemas/Min"}
              max: {$ref: "#/components/schemas/Max"}
              clamp: {$ref: "#/components/schemas/Clamp"}
              ttl: {$ref: "#/components/schemas/TTL"}
              ttlIfNone: {$ref: "#/components/schemas/TTLIfNone"}
              hold: {$ref: "#/components/schemas/HoldID"}
              existing: {$ref: "#/components/schemas/Existing"}
              keep: {$ref: "#/components/schemas/Keep"}
    Operand:
      required: false
      content:
        application/json:
          schema: {$ref: "#/components/schemas/ValueBody"}

  responses:
    FileReply:
      description: The file.
      content:
        text/javascript: {}
        text/css: {}
        image/svg+xml: {}
    Ready:
      description: Ready.
      content:
        text/plain:
          schema: {type: string, pattern: '^(\[\+\].*\n)*ok\n$'}
    NotReady:
      description: Not ready.
      headers:
        Retry-After: {$ref: "#/components/headers/RetryAfter"}
      content:
        text/plain:
          schema: {type: string, pattern: '^(\[[+-]\].*\n)*not ready\n$'}
    Change:
      description: The named counters with their new values.
      headers:
        X-Request-Id: {$ref: "#/components/headers/RequestID"}
        Idempotent-Replayed: {$ref: "#/components/headers/Replayed"}
        RateLimit: {$ref: "#/components/headers/RateLimit"}
        RateLimit-Policy: {$ref: "#/components/headers/RateLimitPolicy"}
      content:
        application/json:
          schema:
            type: object
            required: [group, revision, counters]
            properties:
              group: {$ref: "#/components/schemas/GroupID"}
              revision: {$ref: "#/components/schemas/Revision"}
              counters: {$ref: "#/components/schemas/Counters"}
              applied: {$ref: "#/components/schemas/Applied"}
              changed: {$ref: "#/components/schemas/Changed"}
              expires: {$ref: "#/components/schemas/Expires"}
    CounterChange:
      description: The counter with its new value.
      headers:
        X-Request-Id: {$ref: "#/components/headers/RequestID"}
        Idempotent-Replayed: {$ref: "#/components/headers/Replayed"}
        RateLimit: {$ref: "#/components/headers/RateLimit"}
        RateLimit-Policy: {$ref: "#/components/headers/RateLimitPolicy"}
      content:
        application/json:
          schema:
            type: object
            required: [group, revision, key, value, counters]
            properties:
              group: {$ref: "#/components/schemas/GroupID"}
              revision: {$ref: "#/components/schemas/Revision"}
              key: {$ref: "#/components/schemas/Key"}
              value: {$ref: "#/components/schemas/Value"}
              counters: {$ref: "#/components/schemas/Counters"}
              applied: {$ref: "#/components/schemas/Applied"}
              changed: {$ref: "#/components/schemas/Changed"}
              expires: {$ref: "#/components/schemas/Expires"}
    ContributionReply:
      description: The user's contribution, with the state of the counter.
      headers:
        X-Request-Id: {$ref: "#/components/headers/RequestID"}
        Idempotent-Replayed: {$ref: "#/components/headers/Replayed"}
        RateLimit: {$ref: "#/components/headers/RateLimit"}
        RateLimit-Policy: {$ref: "#/components/headers/RateLimitPolicy"}
      content:
        application/json:
          schema:
            type: object
            required: [group, key, user, revision, value, counter, contributors]
            properties:
              group: {$ref: "#/components/schemas/GroupID"}
              key: {$ref: "#/components/schemas/Key"}
              user: {$ref: "#/components/schemas/User"}
              revision: {$ref: "#/components/schemas/Revision"}
              value:
                description: The user's contribution, 0 if there is none.
                $ref: "#/components/schemas/Value"
              counter:
                description: The value of the counter, 0 if it does not exist.
                $ref: "#/components/schemas/Value"
              contributors:
                description: How many users have a contribution to the counter.
                $ref: "#/components/schemas/Count"
              expires:
                description: When the contribution is undone. Absent if never.
                type: string
                format: date-time
              changed: {$ref: "#/components/schemas/Changed"}
              others:
                description: The other counters in `exclusive`.
                $ref: "#/components/schemas/Contributions"
    EndOfHold:
      description: The hold has ended.
      headers:
        X-Request-Id: {$ref: "#/components/headers/RequestID"}
        Idempotent-Replayed: {$ref: "#/components/headers/Replayed"}
        RateLimit: {$ref: "#/components/headers/RateLimit"}
        RateLimit-Policy: {$ref: "#/components/headers/RateLimitPolicy"}
      content:
        application/json:
          schema:
            type: object
            required: [group, revision, endedHolds]
            properties:
              group: {$ref: "#/components/schemas/GroupID"}
              revision: {$ref: "#/components/schemas/Revision"}
              endedHolds: {$ref: "#/components/schemas/EndedHolds"}
    Removal:
      description: The named keys that existed, or how many counters were deleted if the request named none.
      headers:
        X-Request-Id: {$ref: "#/components/headers/RequestID"}
        Idempotent-Replayed: {$ref: "#/components/headers/Replayed"}
        RateLimit: {$ref: "#/components/headers/RateLimit"}
        RateLimit-Policy: {$ref: "#/components/headers/RateLimitPolicy"}
      content:
        application/json:
          schema:
            oneOf:
              - $ref: "#/components/schemas/KeysRemoval"
              - $ref: "#/components/schemas/GroupRemoval"
    WatchMany:
      description: The events, possibly none, and the cursor for the next request.
      headers:
        X-Request-Id: {$ref: "#/components/headers/RequestID"}
        Cache-Control: {$ref: "#/components/headers/NoStore"}
        Preference-Applied: {$ref: "#/components/headers/PreferenceApplied"}
        RateLimit: {$ref: "#/components/headers/RateLimit"}
        RateLimit-Policy: {$ref: "#/components/headers/RateLimitPolicy"}
      content:
        application/json:
          schema: {$ref: "#/components/schemas/WatchManyReply"}
      x-tally-other-content:
        text/event-stream:
          schema: {type: string}
    ClusterReply:
      description: The cluster as this node knows it.
      headers:
        X-Request-Id: {$ref: "#/components/headers/RequestID"}
      content:
        application/json:
          schema: {$ref: "#/components/schemas/Cluster"}
    ProblemReply:
      description: An error.
      headers:
        X-Request-Id: {$ref: "#/components/headers/RequestID"}
        Retry-After: {$ref: "#/components/headers/RetryAfter"}
        Idempotent-Replayed: {$ref: "#/components/headers/Replayed"}
        RateLimit: {$ref: "#/components/headers/RateLimit"}
        RateLimit-Policy: {$ref: "#/components/headers/RateLimitPolicy"}
        Allow:
          description: The methods of the path. Only with status 405.
          schema: {type: string}
        WWW-Authenticate:
          description: Only with status 401.
          schema: {type: string}
      content:
        application/problem+json:
          schema: {$ref: "#/components/schemas/Problem"}
    OriginalCounters:
      description: The counters, or an error.
      headers:
        X-Request-Id: {$ref: "#/components/headers/RequestID"}
        Retry-After: {$ref: "#/components/headers/RetryAfter"}
        Idempotent-Replayed: {$ref: "#/components/headers/Replayed"}
        RateLimit: {$ref: "#/components/headers/RateLimit"}
        RateLimit-Policy: {$ref: "#/components/headers/RateLimitPolicy"}
      content:
        application/json:
          schema:
            oneOf:
              - $ref: "#/components/schemas/OriginalCounterList"
              - $ref: "#/components/schemas/OriginalFailure"
    OriginalDone:
      description: Success, or an error.
      headers:
        X-Request-Id: {$ref: "#/components/headers/RequestID"}
        Retry-After: {$ref: "#/components/headers/RetryAfter"}
        Idempotent-Replayed: {$ref: "#/components/headers/Replayed"}
        RateLimit: {$ref: "#/components/headers/RateLimit"}
        RateLimit-Policy: {$ref: "#/components/headers/RateLimitPolicy"}
      content:
        application/json:
          schema:
            oneOf:
              - $ref: "#/components/schemas/OriginalSuccess"
              - $ref: "#/components/schemas/OriginalFailure"

  schemas:
    OriginalCounter:
      type: object
      required: [Key, Value]
      properties:
        Key: {$ref: "#/components/schemas/Key"}
        Value: {$ref: "#/components/schemas/Value"}
    OriginalInputCounter:
      type: object
      required: [Key, Value]
      properties:
        Key: {$ref: "#/components/schemas/Key"}
        Value: {$ref: "#/components/schemas/InputValue"}
    OriginalCounterList:
      type: object
      required: [ActionStatus, ErrorInfo, ErrorCode, GroupCounter]
      properties:
        ActionStatus: {type: string, const: OK}
        ErrorInfo: {type: string, const: ""}
        ErrorCode: {type: integer, const: 0}
        GroupCounter:
          type: array
          maxItems: 20
          items: {$ref: "#/components/schemas/OriginalCounter"}
    OriginalSuccess:
      type: object
      required: [ActionStatus, ErrorInfo, ErrorCode]
      properties:
        ActionStatus: {type: string, const: OK}
        ErrorInfo: {type: string, const: ""}
        ErrorCode: {type: integer, const: 0}
    OriginalFailure:
      description: With every code except 60008 nothing was changed.
      type: object
      required: [ActionStatus, ErrorInfo, ErrorCode]
      properties:
        ActionStatus: {type: string, const: FAIL}
        ErrorInfo: {type: string, minLength: 1}
        ErrorCode: {type: integer, enum: [10002, 10004, 10007, 10015, 10063, 60002, 60003, 60004, 60006, 60007, 60008, 60010, 60012]}
    GroupID:
      description: >-
        1 to 128 bytes of UTF-8 without control characters, not "." or "..". A key of Redis that is
        no such ID has an escaped one, which ends with the byte 0x1E and a hex digit.
      type: string
      minLength: 1
      maxLength: 12290
    Key:
      description: 1 to 128 characters of UTF-8 without control characters.
      type: string
      minLength: 1
      maxLength: 128
    Keys:
      type: array
      items: {$ref: "#/components/schemas/Key"}
    DeletedCount:
      description: How many counters were deleted. Their keys are not listed.
      type: integer
      minimum: 0
      maximum: 20
    KeysRemoval:
      type: object
      required: [group, revision, deleted]
      properties:
        group: {$ref: "#/components/schemas/GroupID"}
        revision: {$ref: "#/components/schemas/Revision"}
        deleted: {$ref: "#/components/schemas/Keys"}
    GroupRemoval:
      type: object
      required: [group, revision, deletedCount]
      properties:
        group: {$ref: "#/components/schemas/GroupID"}
        revision: {$ref: "#/components/schemas/Revision"}
        deletedCount: {$ref: "#/components/schemas/DeletedCount"}
    NodeID:
      type: string
      description: A DNS name.
      pattern: '^[A-Za-z0-9_]([A-Za-z0-9_-]*[A-Za-z0-9_])?(\.[A-Za-z0-9_]([A-Za-z0-9_-]*[A-Za-z0-9_])?)*$'
      maxLength: 63
    Value:
      description: A signed 64-bit integer. With `int64=string`, it is a string instead.
      type: integer
      format: int64
      x-tally-int64-string: true
    InputValue:
      description: |
        A signed 64-bit integer in plain decimal, as a JSON number or a string. `1.0`, `1e3`, `"01"`, `"+1"` and `""` are
        errors.
      x-go-type: int64 # Go needs no string
      oneOf:
        - type: integer
          format: int64
          minimum: -9223372036854775808
          maximum: 9223372036854775807
        - type: string
          pattern: "^-?(0|[1-9][0-9]*)$"
    ValueBody:
      type: object
      additionalProperties: false
      required: [value]
      properties:
        value: {$ref: "#/components/schemas/InputValue"}
        min: {$ref: "#/components/schemas/Min"}
        max: {$ref: "#/components/schemas/Max"}
        clamp: {$ref: "#/components/schemas/Clamp"}
        ttl: {$ref: "#/components/schemas/TTL"}
        ttlIfNone: {$ref: "#/components/schemas/TTLIfNone"}
        hold: {$ref: "#/components/schemas/HoldID"}
        existing: {$ref: "#/components/schemas/Existing"}
        keep: {$ref: "#/components/schemas/Keep"}
    HoldID:
      description: |
        For `increase` and `decrease`: undo the change when `ttl` is over, unless this hold is renewed, confirmed or
        released before. The same hold again replaces its change on the counters that it names, and its `ttl` on all
        of them. After a confirm, every write with the ID gets `hold_confirmed` for ten minutes.
      type: string
      minLength: 1
      maxLength: 128
    Used:
      description: |
        For `confirm`: how much of the hold was used on each counter, from 0 to the held amount and without a sign. The
        rest is undone. On other counters, all of the hold is confirmed. It needs cluster level 5.
      type: object
      minProperties: 1
      maxProperties: 20
      propertyNames: {$ref: "#/components/schemas/Key"}
      additionalProperties: {$ref: "#/components/schemas/InputValue"}
    EndedHolds:
      description: How many counters had the hold.
      type: integer
      minimum: 0
    TTL:
      description: |
        When the counters expire: a duration from 1 second to 10 years, such as `30s` or `24h`; a time in UTC or with an offset,
        in RFC 3339 or another common format; or `none`.
        A time in the past deletes them at once, but with `min` or `max`, a time more than 15 seconds ago is refused. Without it, and without `ttlIfNone`, the expiry stays as it is.
      type: string
    TTLIfNone:
      description: The same, but only for those of the counters that have no expiry yet. It excludes `ttl`. A time more than 15 seconds ago is refused.
      type: string
    Expires:
      description: When the counters expire. Those without an expiry are absent.
      type: object
      maxProperties: 20
      propertyNames: {$ref: "#/components/schemas/Key"}
      additionalProperties: {type: string, format: date-time}
    Min:
      description: |
        Not for `set`: if the change would lower a counter below this, the error is `out_of_bounds`.
        A decrease by a negative amount that has `min` also needs `max`.
      $ref: "#/components/schemas/InputValue"
    Max:
      description: |
        Not for `set`: if the change would raise a counter above this, the error is `out_of_bounds`.
        An increase or a contribution of a negative amount that has `max` also needs `min`.
      $ref: "#/components/schemas/InputValue"
    Clamp:
      description: Apply as much of the change as `min` and `max` allow, instead of refusing it.
      type: boolean
    Applied:
      description: How much of each number was applied, if the request had `clamp`.
      $ref: "#/components/schemas/Counters"
    Revision:
      description: A log index. The revisions of a group only increase.
      type: integer
      format: int64
      minimum: 0
    Counters:
      type: object
      maxProperties: 20
      propertyNames: {$ref: "#/components/schemas/Key"}
      additionalProperties: {$ref: "#/components/schemas/Value"}
    InputCounters:
      type: object
      maxProperties: 20
      propertyNames: {$ref: "#/components/schemas/Key"}
      additionalProperties: {$ref: "#/components/schemas/InputValue"}
    Reading:
      type: object
      required: [group, revision, modRevision, counters]
      properties:
        group: {$ref: "#/components/schemas/GroupID"}
        revision:
          description: The log index that the node had applied when it read.
          $ref: "#/components/schemas/Revision"
        modRevision:
          description: The revision of the group's last change, 0 for a group without counters.
          $ref: "#/components/schemas/Revision"
        counters: {$ref: "#/components/schemas/Counters"}
        expires: {$ref: "#/components/schemas/Expires"}
        contributions: {$ref: "#/components/schemas/Contributions"}
        version: {$ref: "#/components/schemas/Version"}
    CounterReading:
      type: object
      required: [group, revision, modRevision, key, value]
      properties:
        group: {$ref: "#/components/schemas/GroupID"}
        revision: {$ref: "#/components/schemas/Revision"}
        modRevision: {$ref: "#/components/schemas/Revision"}
        key: {$ref: "#/components/schemas/Key"}
        value: {$ref: "#/components/schemas/Value"}
        expires: {$ref: "#/components/schemas/Expires"}
    User:
      description: The name of a user, in UTF-8 without control characters.
      type: string
      minLength: 1
    Existing:
      description: Refuse the change with `counter_not_found` if a counter does not exist, instead of creating it.
      type: boolean
    Keep:
      description: |
        For `set` and `contribute`: a value takes effect only if there is none yet, or if it is higher (`highest`) or
        lower (`lowest`). Otherwise the old value and its expiry stay. A contribution cannot store 0, so a 0 that beats
        the old one, or is the first with `lowest`, gets `invalid_request`. It excludes `exclusive`, and needs cluster level 5.
      type: string
      enum: [highest, lowest]
    Changed:
      description: Whether at least one value was replaced. Only if the request or a rule has `keep`.
      type: boolean
    Exclusive:
      description: Counters of the group from which the user's contributions are removed, except for those that are changed.
      type: array
      maxItems: 20
      uniqueItems: true
      items: {$ref: "#/components/schemas/Key"}
    ContributionBody:
      description: "`ttl` and `ttlIfNone` apply to the contribution. `min`, `max` and `clamp` apply to the counter."
      type: object
      additionalProperties: false
      required: [value]
      properties:
        value: {$ref: "#/components/schemas/InputValue"}
        min: {$ref: "#/components/schemas/Min"}
        max: {$ref: "#/components/schemas/Max"}
        clamp: {$ref: "#/components/schemas/Clamp"}
        ttl: {$ref: "#/components/schemas/TTL"}
        ttlIfNone: {$ref: "#/components/schemas/TTLIfNone"}
        exclusive: {$ref: "#/components/schemas/Exclusive"}
        existing: {$ref: "#/components/schemas/Existing"}
        keep: {$ref: "#/components/schemas/Keep"}
    Contribution:
      type: object
      required: [value, counter, contributors]
      properties:
        value:
          description: The user's contribution, 0 if there is none.
          $ref: "#/components/schemas/Value"
        counter:
          description: The value of the counter, 0 if it does not exist.
          $ref: "#/components/schemas/Value"
        contributors:
          description: How many users have a contribution to the counter.
          $ref: "#/components/schemas/Count"
        expires:
          description: When the contribution is undone. Absent if never.
          type: string
          format: date-time
    Contributions:
      description: One user's contribution to each counter, by key.
      type: object
      maxProperties: 20
      propertyNames: {$ref: "#/components/schemas/Key"}
      additionalProperties: {$ref: "#/components/schemas/Contribution"}
    Count:
      type: integer
      minimum: 0
    Rank:
      description: 1 plus the number of entries with a better value. So equal values share a rank.
      type: integer
      minimum: 1
    RankingName:
      description: The same rules as for a group ID.
      $ref: "#/components/schemas/GroupID"
    RankingPrefix:
      description: The ranking has the groups whose ID starts with this. An empty prefix means all groups.
      type: string
      maxLength: 128
    ContributorPage:
      type: object
      required: [group, key, revision, count, entries]
      properties:
        group: {$ref: "#/components/schemas/GroupID"}
        key: {$ref: "#/components/schemas/Key"}
        revision: {$ref: "#/components/schemas/Revision"}
        count: {$ref: "#/components/schemas/Count"}
        entries:
          type: array
          maxItems: 1000
          items:
            type: object
            required: [user, value, rank]
            properties:
              user: {$ref: "#/components/schemas/User"}
              value: {$ref: "#/components/schemas/Value"}
              rank: {$ref: "#/components/schemas/Rank"}
        next: {type: string, minLength: 1}
        version: {$ref: "#/components/schemas/Version"}
    RankingPage:
      type: object
      required: [name, prefix, key, revision, count, sum, entries]
      properties:
        name: {$ref: "#/components/schemas/RankingName"}
        prefix: {$ref: "#/components/schemas/RankingPrefix"}
        key: {$ref: "#/components/schemas/Key"}
        revision: {$ref: "#/components/schemas/Revision"}
        count: {$ref: "#/components/schemas/Count"}
        sum:
          description: The exact sum of all values, which can exceed its format if they are huge. A string with `int64=string`.
          type: integer
          format: int64 # without it, generators choose 32 bits
          x-go-type: json.Number
          x-tally-int64-string: true
        entries:
          type: array
          maxItems: 1000
          items:
            type: object
            required: [group, value, rank]
            properties:
              group: {$ref: "#/components/schemas/GroupID"}
              value: {$ref: "#/components/schemas/Value"}
              rank: {$ref: "#/components/schemas/Rank"}
        next: {type: string, minLength: 1}
        version: {$ref: "#/components/schemas/Version"}
    HoldPage:
      type: object
      required: [group, revision, holds]
      properties:
        group: {$ref: "#/components/schemas/GroupID"}
        revision: {$ref: "#/components/schemas/Revision"}
        holds:
          type: array
          maxItems: 1000
          items:
            type: object
            required: [hold, key, value, expires]
            properties:
              hold: {$ref: "#/components/schemas/HoldID"}
              key: {$ref: "#/components/schemas/Key"}
              value:
                description: By how much the hold has changed the counter; less than 0 after a decrease.
                $ref: "#/components/schemas/Value"
              expires: {type: string, format: date-time}
        next: {type: string, minLength: 1}
    QueryPart:
      description: |
        One read. `group` alone reads counters, with `contributors` the contributors of a counter, and `ranking` a ranking of groups.
        In a live query, `group` with `present` keeps the user's contribution to that counter alive.
      type: object
      additionalProperties: false
      properties:
        group: {type: string}
        keys: {description: Only these counters., type: array, minItems: 1, maxItems: 100, items: {$ref: "#/components/schemas/Key"}}
        user: {description: The user whose contributions are added or kept alive., type: string}
        contributors: {description: The key of the counter., type: string}
        ranking: {description: The name of the ranking., type: string}
        limit: {description: Entries in the page. The default is 10., type: integer, minimum: 1, maximum: 1000}
        order: {type: string, enum: [desc, asc]}
        around: {description: The user or group in the middle of the page., type: string}
        users: {description: Only these contributors., type: array, maxItems: 1000, items: {type: string}}
        groups: {description: Only these groups of the ranking., type: array, maxItems: 1000, items: {type: string}}
        hold: {description: The ID of a hold of the group. A missing hold is the error `hold_not_found` of this part., type: string}
        present: {description: The key of the counter., type: string}
        ttl: {description: "How long the user stays present after the stream. A rule overrides it, and a guest at a crowded address can get a longer one.", type: string, examples: [30s]}
    QueryResults:
      type: object
      required: [revision, results]
      properties:
        revision: {$ref: "#/components/schemas/Revision"}
        results:
          type: array
          items: {$ref: "#/components/schemas/QueryResult"}
        version: {$ref: "#/components/schemas/Version"}
    QueryResult:
      description: The part at the same index decides the variant, unless the result has `error`.
      anyOf:
        - $ref: "#/components/schemas/Reading"
        - $ref: "#/components/schemas/ContributorPage"
        - $ref: "#/components/schemas/RankingPage"
        - $ref: "#/components/schemas/Presence"
        - $ref: "#/components/schemas/PartError"
        - $ref: "#/components/schemas/HoldPage"
    Presence:
      type: object
      required: [group, key, user, ttl]
      properties:
        group: {$ref: "#/components/schemas/GroupID"}
        key: {$ref: "#/components/schemas/Key"}
        user: {$ref: "#/components/schemas/User"}
        ttl: {type: string}
    PartError:
      type: object
      required: [error]
      properties:
        error:
          description: As a Problem, without `requestId`, because viewers share it.
          type: object
          required: [type, title, status, detail, code, definite]
          properties:
            type: {type: string}
            title: {type: string}
            status: {type: integer}
            detail: {type: string}
            code: {type: string}
            errorCode: {type: integer}
            definite: {type: boolean}
            param: {type: string}
    Version:
      description: Only in live reads. A hash of the response without its revisions, which is the same on every node.
      type: string
      pattern: "^[0-9a-f]{16}$"
    WatchReply:
      type: object
      required: [group, revision, cursor, events]
      properties:
        group: {$ref: "#/components/schemas/GroupID"}
        revision:
          description: All events up to this revision have been sent.
          $ref: "#/components/schemas/Revision"
        cursor: {$ref: "#/components/schemas/WatchCursor"}
        events:
          type: array
          items: {$ref: "#/components/schemas/Event"}
    WatchManyReply:
      type: object
      required: [cursor, events]
      properties:
        cursor: {$ref: "#/components/schemas/WatchCursor"}
        events:
          type: array
          items: {$ref: "#/components/schemas/Event"}
    WatchCursor:
      description: The position from which the watch resumes, on any node.
      type: string
      pattern: "^[A-Za-z0-9_-]+$"
    Event:
      description: |
        A change of one key, even if its value stayed the same. Or a `reset`: the state of the group at a revision, which
        replaces everything that the client knew of it.
      oneOf:
        - $ref: "#/components/schemas/SetEvent"
        - $ref: "#/components/schemas/IncreaseEvent"
        - $ref: "#/components/schemas/DecreaseEvent"
        - $ref: "#/components/schemas/DeleteEvent"
        - $ref: "#/components/schemas/ConfirmEvent"
        - $ref: "#/components/schemas/ResetEvent"
        - $ref: "#/components/schemas/OnceEvent"
      discriminator:
        propertyName: type
        mapping:
          set: "#/components/schemas/SetEvent"
          increase: "#/components/schemas/IncreaseEvent"
          decrease: "#/components/schemas/DecreaseEvent"
          delete: "#/components/schemas/DeleteEvent"
          confirm: "#/components/schemas/ConfirmEvent"
          reset: "#/components/schemas/ResetEvent"
          once: "#/components/schemas/OnceEvent"
    SetEvent:
      type: object
      required: [revision, type, group, key, value, timeMs]
      properties:
        revision: {$ref: "#/components/schemas/Revision"}
        type: {type: string, const: set}
        group: {$ref: "#/components/schemas/GroupID"}
        key: {$ref: "#/components/schemas/Key"}
        value: {$ref: "#/components/schemas/Value"}
        user: {$ref: "#/components/schemas/EventUser"}
        timeMs: {$ref: "#/components/schemas/TimeMs"}
    IncreaseEvent:
      type: object
      required: [revision, type, group, key, value, delta, timeMs]
      properties:
        revision: {$ref: "#/components/schemas/Revision"}
        type: {type: string, const: increase}
        group: {$ref: "#/components/schemas/GroupID"}
        key: {$ref: "#/components/schemas/Key"}
        value: {$ref: "#/components/schemas/Value"}
        delta:
          description: By how much the counter was to change, or with `clamp` how much of that was applied.
          $ref: "#/components/schemas/Value"
        hold:
          description: The hold that has changed the counter, or whose change was undone.
          type: string
        contributor:
          description: The user whose contribution has changed the counter, if the caller may see contributors.
          $ref: "#/components/schemas/User"
        user: {$ref: "#/components/schemas/EventUser"}
        timeMs: {$ref: "#/components/schemas/TimeMs"}
    DecreaseEvent:
      type: object
      required: [revision, type, group, key, value, delta, timeMs]
      properties:
        revision: {$ref: "#/components/schemas/Revision"}
        type: {type: string, const: decrease}
        group: {$ref: "#/components/schemas/GroupID"}
        key: {$ref: "#/components/schemas/Key"}
        value: {$ref: "#/components/schemas/Value"}
        delta:
          description: By how much the counter was to change, or with `clamp` how much of that was applied.
          $ref: "#/components/schemas/Value"
        hold:
          description: The hold that has changed the counter, or whose change was undone.
          type: string
        contributor:
          description: The user whose contribution has changed the counter, if the caller may see contributors.
          $ref: "#/components/schemas/User"
        user: {$ref: "#/components/schemas/EventUser"}
        timeMs: {$ref: "#/components/schemas/TimeMs"}
    DeleteEvent:
      type: object
      required: [revision, type, group, key, timeMs]
      properties:
        revision: {$ref: "#/components/schemas/Revision"}
        type: {type: string, const: delete}
        group: {$ref: "#/components/schemas/GroupID"}
        key: {$ref: "#/components/schemas/Key"}
        expired:
          description: The counter was deleted because its time was up.
          type: boolean
        user: {$ref: "#/components/schemas/EventUser"}
        timeMs: {$ref: "#/components/schemas/TimeMs"}
    ConfirmEvent:
      type: object
      description: A hold was confirmed. The counter does not change. Only with `confirms=true`.
      required: [revision, type, group, key, value, amount, timeMs]
      properties:
        revision: {$ref: "#/components/schemas/Revision"}
        type: {type: string, const: confirm}
        group: {$ref: "#/components/schemas/GroupID"}
        key: {$ref: "#/components/schemas/Key"}
        value: {$ref: "#/components/schemas/Value"}
        amount:
          description: The change of the hold that stays, negative for a decrease.
          $ref: "#/components/schemas/Value"
        hold: {type: string}
        user: {$ref: "#/components/schemas/EventUser"}
        timeMs: {$ref: "#/components/schemas/TimeMs"}
    ResetEvent:
      type: object
      required: [type, group, revision, counters]
      properties:
        type: {type: string, const: reset}
        group: {$ref: "#/components/schemas/GroupID"}
        revision: {$ref: "#/components/schemas/Revision"}
        counters:
          description: All counters of the group, or those of the keys that are watched.
          $ref: "#/components/schemas/Counters"
    OnceEvent:
      type: object
      description: A batch has recorded an ID. Its changes follow, with the same revision. Only with `once=true`.
      required: [revision, type, group, id, timeMs]
      properties:
        revision: {$ref: "#/components/schemas/Revision"}
        type: {type: string, const: once}
        group: {$ref: "#/components/schemas/GroupID"}
        id: {type: string}
        user: {$ref: "#/components/schemas/EventUser"}
        timeMs: {$ref: "#/components/schemas/TimeMs"}
    EventUser:
      description: The user who made the change, absent for anonymous callers.
      type: string
      minLength: 1
    TimeMs:
      description: The leader's time of the change in Unix milliseconds. It never decreases.
      type: integer
      format: int64
    Operation:
      oneOf:
        - $ref: "#/components/schemas/SetOperation"
        - $ref: "#/components/schemas/IncreaseOperation"
        - $ref: "#/components/schemas/DecreaseOperation"
        - $ref: "#/components/schemas/DeleteOperation"
        - $ref: "#/components/schemas/ConfirmOperation"
        - $ref: "#/components/schemas/ReleaseOperation"
        - $ref: "#/components/schemas/ContributeOperation"
        - $ref: "#/components/schemas/IncreaseContributionOperation"
        - $ref: "#/components/schemas/WithdrawOperation"
        - $ref: "#/components/schemas/OnceOperation"
        - $ref: "#/components/schemas/RequireOperation"
      discriminator:
        propertyName: op
        mapping:
          set: "#/components/schemas/SetOperation"
          increase: "#/components/schemas/IncreaseOperation"
          decrease: "#/components/schemas/DecreaseOperation"
          delete: "#/components/schemas/DeleteOperation"
          confirm: "#/components/schemas/ConfirmOperation"
          release: "#/components/schemas/ReleaseOperation"
          contribute: "#/components/schemas/ContributeOperation"
          increase-contribution: "#/components/schemas/IncreaseContributionOperation"
          withdraw: "#/components/schemas/WithdrawOperation"
          once: "#/components/schemas/OnceOperation"
          require: "#/components/schemas/RequireOperation"
    SetOperation:
      type: object
      additionalProperties: false
      required: [op, group, counters]
      properties:
        op: {type: string, const: set}
        group: {$ref: "#/components/schemas/GroupID"}
        counters: {$ref: "#/components/schemas/InputCounters"}
        ttl: {$ref: "#/components/schemas/TTL"}
        ttlIfNone: {$ref: "#/components/schemas/TTLIfNone"}
        existing: {$ref: "#/components/schemas/Existing"}
        keep: {$ref: "#/components/schemas/Keep"}
    IncreaseOperation:
      type: object
      additionalProperties: false
      required: [op, group, counters]
      properties:
        op: {type: string, const: increase}
        group: {$ref: "#/components/schemas/GroupID"}
        counters: {$ref: "#/components/schemas/InputCounters"}
        min: {$ref: "#/components/schemas/Min"}
        max: {$ref: "#/components/schemas/Max"}
        clamp: {$ref: "#/components/schemas/Clamp"}
        ttl: {$ref: "#/components/schemas/TTL"}
        ttlIfNone: {$ref: "#/components/schemas/TTLIfNone"}
        hold: {$ref: "#/components/schemas/HoldID"}
        existing: {$ref: "#/components/schemas/Existing"}
    DecreaseOperation:
      type: object
      additionalProperties: false
      required: [op, group, counters]
      properties:
        op: {type: string, const: decrease}
        group: {$ref: "#/components/schemas/GroupID"}
        counters: {$ref: "#/components/schemas/InputCounters"}
        min: {$ref: "#/components/schemas/Min"}
        max: {$ref: "#/components/schemas/Max"}
        clamp: {$ref: "#/components/schemas/Clamp"}
        ttl: {$ref: "#/components/schemas/TTL"}
        ttlIfNone: {$ref: "#/components/schemas/TTLIfNone"}
        hold: {$ref: "#/components/schemas/HoldID"}
        existing: {$ref: "#/components/schemas/Existing"}
    DeleteOperation:
      type: object
      description: Delete the keys, or with `all` every counter of the group.
      additionalProperties: false
      required: [op, group]
      properties:
        op: {type: string, const: delete}
        group: {$ref: "#/components/schemas/GroupID"}
        keys: {$ref: "#/components/schemas/Keys"}
        all: {type: boolean}
    ConfirmOperation:
      type: object
      description: End a hold, and keep its change.
      additionalProperties: false
      required: [op, group, hold]
      properties:
        op: {type: string, const: confirm}
        group: {$ref: "#/components/schemas/GroupID"}
        hold: {$ref: "#/components/schemas/HoldID"}
        counters: {$ref: "#/components/schemas/Used"}
    ReleaseOperation:
      type: object
      description: End a hold, and undo its change.
      additionalProperties: false
      required: [op, group, hold]
      properties:
        op: {type: string, const: release}
        group: {$ref: "#/components/schemas/GroupID"}
        hold: {$ref: "#/components/schemas/HoldID"}
    ContributeOperation:
      type: object
      description: Set a user's contributions. The options are as in ContributionBody.
      additionalProperties: false
      required: [op, group, user, counters]
      properties:
        op: {type: string, const: contribute}
        group: {$ref: "#/components/schemas/GroupID"}
        user: {$ref: "#/components/schemas/User"}
        counters: {$ref: "#/components/schemas/InputCounters"}
        min: {$ref: "#/components/schemas/Min"}
        max: {$ref: "#/components/schemas/Max"}
        clamp: {$ref: "#/components/schemas/Clamp"}
        ttl: {$ref: "#/components/schemas/TTL"}
        ttlIfNone: {$ref: "#/components/schemas/TTLIfNone"}
        exclusive: {$ref: "#/components/schemas/Exclusive"}
        tiebreak:
          description: Among the contributions that reach equal values in this batch, the smaller tiebreak is ranked first. It needs cluster level 5.
          type: integer
          minimum: 0
          maximum: 1000
        existing: {$ref: "#/components/schemas/Existing"}
        keep: {$ref: "#/components/schemas/Keep"}
    IncreaseContributionOperation:
      type: object
      description: Increase a user's contributions. The options are as in ContributionBody.
      additionalProperties: false
      required: [op, group, user, counters]
      properties:
        op: {type: string, const: increase-contribution}
        group: {$ref: "#/components/schemas/GroupID"}
        user: {$ref: "#/components/schemas/User"}
        counters: {$ref: "#/components/schemas/InputCounters"}
        min: {$ref: "#/components/schemas/Min"}
        max: {$ref: "#/components/schemas/Max"}
        clamp: {$ref: "#/components/schemas/Clamp"}
        ttl: {$ref: "#/components/schemas/TTL"}
        ttlIfNone: {$ref: "#/components/schemas/TTLIfNone"}
        exclusive: {$ref: "#/components/schemas/Exclusive"}
        tiebreak:
          description: Among the contributions that reach equal values in this batch, the smaller tiebreak is ranked first. It needs cluster level 5.
          type: integer
          minimum: 0
          maximum: 1000
        existing: {$ref: "#/components/schemas/Existing"}
    WithdrawOperation:
      type: object
      description: Remove a user's contributions.
      additionalProperties: false
      required: [op, group, user, keys]
      properties:
        op: {type: string, const: withdraw}
        group: {$ref: "#/components/schemas/GroupID"}
        user: {$ref: "#/components/schemas/User"}
        keys: {$ref: "#/components/schemas/Keys"}
    OnceOperation:
      type: object
      description: >-
        Apply the batch once for an ID. If the group has seen the ID within its `ttl`, the batch changes
        nothing and gets `already_applied`. Only a batch that is applied records the ID. It needs cluster level 6.
      additionalProperties: false
      required: [op, group, id, ttl]
      properties:
        op: {type: string, const: once}
        group: {$ref: "#/components/schemas/GroupID"}
        id: {type: string, minLength: 1, maxLength: 256}
        ttl:
          description: How long the ID is remembered, as a duration such as `72h` or a time with its zone.
          type: string
    RequireOperation:
      type: object
      description: >-
        A condition. The `counters` must have these values, or the counters in `keys`, or `all` that the group has,
        must lie within `min` and `max`. With `user`, that user's contributions are tested. What is missing counts
        as 0. It sees the earlier operations. If it fails, the batch changes nothing and gets `condition_failed`.
        It needs the permission to read what it tests, and cluster level 7.
      additionalProperties: false
      required: [op, group]
      properties:
        op: {type: string, const: require}
        group: {$ref: "#/components/schemas/GroupID"}
        counters: {$ref: "#/components/schemas/InputCounters"}
        keys: {$ref: "#/components/schemas/Keys"}
        all: {type: boolean}
        min: {$ref: "#/components/schemas/InputValue"}
        max: {$ref: "#/components/schemas/InputValue"}
        user: {$ref: "#/components/schemas/User"}
        modRevision:
          description: The modRevision that the group must have. It is 0 for a group without counters.
          $ref: "#/components/schemas/Revision"
    OperationResult:
      description: The operation at the same index decides the variant.
      oneOf:
        - $ref: "#/components/schemas/CountersResult"
        - $ref: "#/components/schemas/DeleteResult"
        - $ref: "#/components/schemas/OnceResult"
        - $ref: "#/components/schemas/EndOfHoldResult"
        - $ref: "#/components/schemas/DeleteAllResult"
        - $ref: "#/components/schemas/ContributionsResult"
        - $ref: "#/components/schemas/RequireResult"
    CountersResult:
      type: object
      required: [group, counters]
      properties:
        group: {$ref: "#/components/schemas/GroupID"}
        counters: {$ref: "#/components/schemas/Counters"}
        applied: {$ref: "#/components/schemas/Applied"}
        changed: {$ref: "#/components/schemas/Changed"}
        expires: {$ref: "#/components/schemas/Expires"}
    DeleteResult:
      type: object
      required: [group, deleted]
      properties:
        group: {$ref: "#/components/schemas/GroupID"}
        deleted: {$ref: "#/components/schemas/Keys"}
    OnceResult:
      type: object
      description: The result of `once`.
      required: [group, id]
      properties:
        group: {$ref: "#/components/schemas/GroupID"}
        id: {type: string}
    EndOfHoldResult:
      type: object
      required: [group, endedHolds]
      properties:
        group: {$ref: "#/components/schemas/GroupID"}
        endedHolds: {$ref: "#/components/schemas/EndedHolds"}
    DeleteAllResult:
      type: object
      required: [group, deletedCount]
      properties:
        group: {$ref: "#/components/schemas/GroupID"}
        deletedCount: {$ref: "#/components/schemas/DeletedCount"}
    ContributionsResult:
      type: object
      required: [group, user, contributions]
      properties:
        group: {$ref: "#/components/schemas/GroupID"}
        user: {$ref: "#/components/schemas/User"}
        contributions: {$ref: "#/components/schemas/Contributions"}
        changed: {$ref: "#/components/schemas/Changed"}
    RequireResult:
      type: object
      description: The result of `require`.
      required: [group, met]
      properties:
        group: {$ref: "#/components/schemas/GroupID"}
        met: {description: Always true., type: boolean}
    Leader:
      type: object
      required: [id]
      properties:
        id: {$ref: "#/components/schemas/NodeID"}
        url: {type: string}
    Cluster:
      type: object
      required: [clusterId, node, term, level, members]
      properties:
        clusterId: {type: string}
        node:
          description: The node that sent this response.
          $ref: "#/components/schemas/NodeID"
        leader: {$ref: "#/components/schemas/Leader"}
        term: {type: integer, format: int64, minimum: 0}
        level:
          description: The cluster level, which says which formats and rules all members use.
          type: integer
          minimum: 0
        notReady:
          description: Why the node that sent this response is not ready for clients, and what it waits for.
          type: string
        reason:
          description: >-
            A code for `notReady`, if its cause has one. Later releases may add codes. These are `no_place`
            (the node is still joining), `checking` (it looks for other clusters), `old_cluster` (it was restored,
            and waits for old nodes), `replaced`, `wrong_cluster` (it is alone, and its settings name another
            cluster), `settings` (they do not describe its cluster), `removed` and `too_old` (it cannot work
            with another member's version).
          type: string
        restore:
          description: >-
            Set while that node serves no clients because of a restore. It was restored and is `waiting`
            for the old cluster to stop, or a restored cluster has `replaced` its own.
          type: string
          enum: [waiting, replaced]
        levelHeld:
          description: The level does not rise by itself after an upgrade.
          type: boolean
        archive:
          description: The continuous backup. It is missing if the nodes have none.
          type: object
          required: [revision, lagSeconds]
          properties:
            series:
              description: The folder of this cluster in the archive.
              type: string
            revision:
              description: The newest revision that can be restored, or 0.
              type: integer
              format: int64
              minimum: 0
            lagSeconds:
              description: The age of the oldest change that is not in the archive, or 0.
              type: number
              minimum: 0
            error:
              description: Why the leader cannot reach or write the archive.
              type: string
            intervalSeconds:
              description: The time between two uploads, and so the normal lag.
              type: number
            maintenanceError:
              description: Why the leader cannot read the archive back, or cannot prune it.
              type: string
            loss:
              description: The last objects or states that were found to be lost, for 24 hours.
              type: string
            lossTime:
              description: When that loss was found.
              type: string
              format: date-time
        members:
          type: array
          items:
            type: object
            required: [id, peerAddr, voter, reachable, lastIndex, commitIndex, appliedIndex]
            properties:
              id: {$ref: "#/components/schemas/NodeID"}
              url:
                description: The URL for clients.
                type: string
              peerAddr: {type: string}
              role: {type: string, enum: [leader, follower, candidate]}
              voter: {type: boolean}
              reachable: {type: boolean}
              leaderPriority:
                description: The member's `--leader-priority`, unless it is 0.
                type: integer
              roundTripSeconds:
                description: The round-trip time from the node that answers, once it is measured.
                type: number
              reloadFailed:
                description: The member cannot use a changed file, and keeps its old content.
                type: boolean
              highestLevel:
                description: The highest cluster level that the member's build knows.
                type: integer
                minimum: 1
              lastIndex: {type: integer, format: int64, minimum: 0}
              commitIndex: {type: integer, format: int64, minimum: 0}
              appliedIndex: {type: integer, format: int64, minimum: 0}
              stateHash:
                description: |
                  The hash of the node's state after applying the log up to `index`. Members with the same index must have the
                  same hash. The index is the newest multiple of 1,000 that all reachable members have applied, or the applied
                  index if the cluster is idle.
                type: object
                required: [index, hash]
                properties:
                  index: {type: integer, format: int64, minimum: 0}
                  hash: {type: string, pattern: "^[0-9a-f]{16}$"}
    Overview:
      type: object
      required: [nodes, elections, activity]
      properties:
        nodes:
          description: By node ID, without members that do not answer or are too old to report. Counts begin at the node's start.
          type: object
          additionalProperties:
            type: object
            required: [version, groups, stateBytes, stateBytesMax, diskFreeBytes, diskReserveBytes, requests, refused, failed, requestTimes, commitTimes]
            properties:
              version: {type: string}
              groups: {type: integer, format: int64, minimum: 0}
              stateBytes: {type: integer, format: int64, minimum: 0}
              stateBytesMax: {description: 0 is no limit., type: integer, format: int64, minimum: 0}
              diskFreeBytes: {type: integer, format: int64, minimum: 0}
              diskReserveBytes: {type: integer, format: int64, minimum: 0}
              viewers: {description: "Open WebSockets, streams and long polls.", type: integer, format: int64, minimum: 0}
              requests: {description: HTTP requests for counters except watches., type: integer, format: int64, minimum: 0}
              refused: {description: Those with a status of 400 to 499., type: integer, format: int64, minimum: 0}
              failed: {description: Those with a higher status., type: integer, format: int64, minimum: 0}
              requestTimes: {$ref: "#/components/schemas/Histogram"}
              commitTimes: {$ref: "#/components/schemas/Histogram"}
              syncSeconds: {description: Its quickest write to the log in the last second that had any., type: number}
              voterRoundTripSeconds: {description: A voter's longest round trip to another voter., type: number}
              heartbeatTimeoutSeconds: {description: Its `--heartbeat-timeout`., type: number}
              leaderLeaseTimeoutSeconds: {description: Its `--leader-lease-timeout`., type: number}
              symptoms:
                description: The signs of trouble that the node sees in itself. A healthy node has none.
                type: object
                properties:
                  notReady: {description: Why it has not been ready for ten seconds., type: string}
                  peersMismatch: {description: How its `--peers` differs from the members., type: string}
                  diskRefusal: {description: Why it refuses changes as the leader., type: string}
                  corrupt: {description: It has corrupt or missing data that is not repaired., type: boolean}
                  corruptionTime: {description: When it found corruption within the last hour., type: string, format: date-time}
                  keyAgeSeconds: {description: The age of the last key that was no UUIDv7 and was evicted early., type: number}
                  overloadRate: {description: Requests refused per second throughout the last 30 seconds., type: number}
                  watchersSkipped: {description: Watchers have just skipped events for lack of CPU., type: boolean}
                  watchersLate: {description: Watches or live queries were just seconds late for lack of CPU., type: boolean}
                  stepDowns: {description: Leaderships lost without a transfer within the last 30 minutes., type: integer}
                  lagging: {description: The log keeps arriving more than a second late., type: boolean}
                  slowSyncs: {description: Its syncs keep taking long enough for users to notice., type: boolean}
                  repeatedStalls: {description: "Its disk has recently stalled more than once, while the others worked.", type: boolean}
                  diskStallSeconds: {description: "How long it has been waiting for its disk, if that is seconds.", type: number}
                  logTimeAheadSeconds: {description: "How far log time is ahead of the voters' clocks, if that is more than a minute. Only the leader reports it.", type: number}
                  brokenLink: {description: "A voter with which this voter has no link, although another node has one.", type: string}
                  nearlyFullPrefixes: {description: How many prefixes use at least 80% of their memory quota., type: integer}
                  fullestPrefix: {description: The fullest of these prefixes., type: string}
                  fullestPrefixShare: {description: Its memory divided by its quota. The prefix is full from 1 on., type: number}
                  memoryFull: {description: Connections were just refused for lack of memory., type: boolean}
                  certificate: {description: "The most urgent certificate, if its renewal is due: `peer`, `CA` or `HTTP`.", type: string}
                  certificateSeconds: {description: The time that it has left; negative after its expiry., type: number}
                  restarts: {description: "Restarts within the last 30 minutes, if more than two. At most 10.", type: integer}
        findings:
          description: What is wrong with the cluster, critical findings first.
          type: array
          items:
            type: object
            required: [code, severity, text, next]
            properties:
              code: {description: For programs. Later versions can add codes., type: string}
              severity: {type: string, enum: [notice, warning, critical]}
              text: {description: What is wrong., type: string}
              next: {description: The next step., type: string}
        elections:
          description: The last ones that running members have seen, newest first.
          type: array
          maxItems: 10
          items:
            type: object
            required: [term, leader, time]
            properties:
              term: {type: integer, format: int64, minimum: 0}
              leader: {$ref: "#/components/schemas/NodeID"}
              time: {type: string, format: date-time}
        activity:
          description: The groups whose counters have changed most often within the last `seconds`, at most 60.
          type: object
          required: [seconds, groups]
          properties:
            seconds: {type: number, minimum: 0}
            groups:
              description: At most `limit`.
              type: array
              items:
                type: object
                required: [group, changes]
                properties:
                  group: {$ref: "#/components/schemas/GroupID"}
                  changes: {type: integer, format: int64, minimum: 1}
        callers:
          description: The busiest callers of the last minute on all nodes, the one with most calls first.
          type: array
          items:
            type: object
            required: [calls, seconds]
            properties:
              name: {type: string}
              role: {description: Absent for visitors and without a valid token., type: string}
              address: {description: Only for visitors and callers without a name., type: string}
              calls: {description: "Requests, subscriptions and Redis commands. Each operation of a batch and each part of a query counts.", type: integer, format: int64, minimum: 0}
              seconds: {description: "How long the calls took together, without watches.", type: number, minimum: 0}
              refusals: {description: By error code., type: object, additionalProperties: {type: integer, format: int64, minimum: 1}}
    UsagePage:
      type: object
      required: [parts, total, state]
      properties:
        parts:
          description: The largest parts, sorted by prefix. Also the first and the last part, which can continue on other pages.
          type: array
          items: {$ref: "#/components/schemas/UsageSize"}
        total: {$ref: "#/components/schemas/UsageSize"}
        state:
          description: All data of the node, whatever the prefix is.
          type: object
          required: [bytes, bytesMax, rankingsBytes, deduplicationIds]
          properties:
            bytes: {type: integer, format: int64, minimum: 0}
            bytesMax: {description: 0 is no limit., type: integer, format: int64, minimum: 0}
            rankingsBytes: {type: integer, format: int64, minimum: 0}
            deduplicationIds:
              type: object
              required: [count, bytes]
              properties:
                count: {type: integer, format: int64, minimum: 0}
                bytes: {type: integer, format: int64, minimum: 0}
                firstExpires: {type: string, format: date-time}
                halfExpire: {description: Estimated from a sample., type: string, format: date-time}
                allExpire: {description: Estimated from a sample., type: string, format: date-time}
        next: {description: The cursor of the next page. Absent on the last one., type: string}
        quotas:
          description: Up to `limit` prefixes that use at least 80% of their memory quota, the fullest first. Only prefixes that overlap the requested one are listed.
          type: array
          items: {$ref: "#/components/schemas/MemoryQuota"}
        prefixQuotas:
          description: The memory quotas that apply to all groups under the requested prefix, however full they are.
          type: array
          items: {$ref: "#/components/schemas/MemoryQuota"}
    MemoryQuota:
      description: The memory quota of a prefix. A part of the usage has one if the quota is for exactly that part.
      type: object
      required: [prefix, bytes, bytesMax]
      properties:
        prefix: {type: string}
        bytes: {description: The charge of the data under the prefix., type: integer, format: int64, minimum: 0}
        bytesMax: {type: integer, format: int64, minimum: 1}
    UsageSize:
      type: object
      required: [groups, counters, contributions, holds, bytes]
      properties:
        prefix: {description: Absent in a total., type: string}
        groups: {type: integer, format: int64, minimum: 0}
        counters: {type: integer, format: int64, minimum: 0}
        contributions: {type: integer, format: int64, minimum: 0}
        holds: {type: integer, format: int64, minimum: 0}
        bytes: {description: Estimated memory., type: integer, format: int64, minimum: 0}
        quota: {$ref: "#/components/schemas/MemoryQuota"}
    Histogram:
      description: "`counts[i]` durations took at most `seconds[i]`. `counts` has one more number, the total."
      type: object
      properties:
        seconds: {type: array, items: {type: number}}
        counts: {type: array, items: {type: integer, format: int64, minimum: 0}}
    ProblemCode:
      description: The error codes of this release.
      type: string
      enum:
        - invalid_request
        - invalid_value
        - invalid_key
        - invalid_group
        - unauthenticated
        - forbidden
        - unsupported_group
        - route_not_found
        - counter_not_found
        - hold_not_found
        - ranking_not_found
        - method_not_allowed
        - wrong_host
        - wrong_cluster
        - body_too_large
        - unsupported_media_type
        - out_of_range
        - out_of_bounds
        - already_applied
        - condition_failed
        - group_closed
        - hold_confirmed
        - counter_in_use
        - too_many_counters
        - too_many_contributors
        - too_many_rankings
        - state_full
        - revision_mismatch
        - position_too_old
        - upgrade_needed
        - idempotency_key_reused
        - idempotency_key_expired
        - rate_limited
        - no_leader
        - not_leader
        - overloaded
        - too_many_watchers
        - ranking_not_ready
        - shutting_down
        - outcome_unknown
        - disk_full
        - internal
    LaterProblemCode:
      description: An error code that a later release has added.
      # This accepts any string that is not empty. For this form, openapi-typescript generates the type
      # never, so Problem.code remains a union of the known codes, which exhaustive switches rely on.
      type: [string]
      oneOf: [{type: string, allOf: [{minLength: 1}]}]
      x-go-type: string
    Problem:
      type: object
      required: [type, title, status, code, definite, requestId]
      properties:
        type:
          description: "`urn:tally:error:` and the code."
          type: string
          pattern: "^urn:tally:error:[a-z_]+$"
        title: {type: string}
        status: {type: integer, minimum: 400, maximum: 599}
        removed:
          description: With `no_leader`, the node was removed from its cluster and will never serve again.
          type: boolean
        detail:
          description: What happened and what to do next, for people.
          type: string
        code:
          description: What programs should check. Later releases can add codes, so expect values that are not listed.
          anyOf:
            - $ref: "#/components/schemas/ProblemCode"
            - $ref: "#/components/schemas/LaterProblemCode"
          x-go-type: ProblemCode # a string with constants, instead of a union
        errorCode:
          description: The number that Tencent Cloud Chat's SDK uses for the same thing.
          type: integer
        definite:
          description: If true, this attempt changed nothing. If false, it may have. Earlier attempts are not considered.
          type: boolean
        key:
          description: The counter that was refused, with `out_of_bounds` and `condition_failed`.
          $ref: "#/components/schemas/Key"
        value:
          description: The current value of that counter or contribution, or the modRevision that has failed a condition.
          $ref: "#/components/schemas/Value"
        expires:
          description: >-
            With `out_of_bounds`, when the counter that would cross `min` or `max` expires. Absent if
            it never does, and below cluster level 8.
          type: string
          format: date-time
        revision:
          description: The log index at which the state machine refused the change.
          $ref: "#/components/schemas/Revision"
        credentialsHash:
          description: >-
            Whose request exceeded a user's rate limit: the first 32 hex digits of the SHA-256 of the
            value of `Authorization`, a newline, and the value of `X-Tally-User`.
          type: string
        serverTimeMs:
          description: The cluster's time in Unix milliseconds, with `idempotency_key_expired`, to correct a clock.
          type: integer
          format: int64
          minimum: 1
        leader: {$ref: "#/components/schemas/Leader"}
        param:
          description: The parameter, header or field that is wrong.
          type: string
        operation:
          description: The index of the operation in the batch, or of the group in a watch of several groups.
          type: integer
          minimum: 0
        requestId: {type: string}
