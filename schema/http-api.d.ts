// Generated from the routes in src/surfaces/http. Edit those and run: npm run generate
export interface paths {
    readonly "/api/v1/server": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        /** Describe the server and the caller */
        readonly get: operations["getServer"];
        readonly put?: never;
        readonly post?: never;
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/inbox": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        /**
         * List what needs a person, most urgent first
         * @description With `Accept: text/event-stream`, the same JSON arrives as a `snapshot` event, at once and on every change.
         */
        readonly get: operations["listInbox"];
        readonly put?: never;
        readonly post?: never;
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/approvals": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        /**
         * List the messages that wait for approval, oldest first
         * @description With `Accept: text/event-stream`, the same JSON arrives as a `snapshot` event, at once and on every change.
         */
        readonly get: operations["listApprovals"];
        readonly put?: never;
        readonly post?: never;
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/approvals/{approval}": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        /** Read a waiting message with all its data */
        readonly get: operations["getApproval"];
        readonly put?: never;
        readonly post?: never;
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/approvals/{approval}/approve": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly get?: never;
        readonly put?: never;
        /** Release a waiting message */
        readonly post: operations["approveMessage"];
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/approvals/{approval}/reject": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly get?: never;
        readonly put?: never;
        /** Turn a waiting message into a dead letter */
        readonly post: operations["rejectMessage"];
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/questions": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        /**
         * List the questions that wait for a person, oldest first
         * @description With `Accept: text/event-stream`, the same JSON arrives as a `snapshot` event, at once and on every change.
         */
        readonly get: operations["listQuestions"];
        readonly put?: never;
        readonly post?: never;
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/fleets/{fleet}/questions/{member}/{id}": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        /** Read an open question with all its data */
        readonly get: operations["getQuestion"];
        readonly put?: never;
        readonly post?: never;
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/fleets/{fleet}/questions/{member}/{id}/answer": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly get?: never;
        readonly put?: never;
        /** Answer or decline a question to a person whose role is operator */
        readonly post: operations["answerQuestion"];
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/fleets/{fleet}/questions/{member}/{id}/decide": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly get?: never;
        readonly put?: never;
        /** Answer or decline a question to a person whose role is approver */
        readonly post: operations["decideQuestion"];
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/dead-letters": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        /**
         * List the dead letters, oldest first
         * @description With `Accept: text/event-stream`, the same JSON arrives as a `snapshot` event, at once and on every change.
         */
        readonly get: operations["listDeadLetters"];
        readonly put?: never;
        readonly post?: never;
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/dead-letters/{host}/{key}": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        /** Read a dead letter with its message and its attempts */
        readonly get: operations["getDeadLetter"];
        readonly put?: never;
        readonly post?: never;
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/dead-letters/{host}/{key}/retry": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly get?: never;
        readonly put?: never;
        /** Deliver a dead letter again, through the same policy and halt checks; a message of a fleet continues at its failed step */
        readonly post: operations["retryDeadLetter"];
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/dead-letters/{host}/{key}/drop": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly get?: never;
        readonly put?: never;
        /** Delete a dead letter, and record that in the ledger */
        readonly post: operations["dropDeadLetter"];
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/memory-conflicts": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        /**
         * List the open memory conflicts, oldest first
         * @description With `Accept: text/event-stream`, the same JSON arrives as a `snapshot` event, at once and on every change.
         */
        readonly get: operations["listMemoryConflicts"];
        readonly put?: never;
        readonly post?: never;
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/memory-conflicts/{memory}/{conflict}/resolve": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly get?: never;
        readonly put?: never;
        /** Resolve a conflict with one side, all sides, or a corrected text */
        readonly post: operations["resolveMemoryConflict"];
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/halts": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        /**
         * List the active halts, most severe first
         * @description With `Accept: text/event-stream`, the same JSON arrives as a `snapshot` event, at once and on every change.
         */
        readonly get: operations["listHalts"];
        readonly put?: never;
        /** Halt work, and wait up to five seconds for the acknowledgements */
        readonly post: operations["halt"];
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/halts/plan": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        /** Describe what a halt would reach, without halting */
        readonly get: operations["planHalt"];
        readonly put?: never;
        readonly post?: never;
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/halts/{halt}/resume": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly get?: never;
        readonly put?: never;
        /** Confirm the end of a halt */
        readonly post: operations["resumeHalt"];
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/dead-letters/groups": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        /**
         * Count the dead letters that match by cause, the largest group first
         * @description With `Accept: text/event-stream`, the same JSON arrives as a `snapshot` event, at once and on every change.
         */
        readonly get: operations["groupDeadLetters"];
        readonly put?: never;
        readonly post?: never;
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/dead-letters/messages": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        /**
         * List the messages of the dead letters that match, newest first
         * @description With `Accept: text/event-stream`, the same JSON arrives as a `snapshot` event, at once and on every change.
         */
        readonly get: operations["searchDeadLetters"];
        readonly put?: never;
        readonly post?: never;
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/dead-letters/plan": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        /** List the dead letters that match, and say what retrying them would run */
        readonly get: operations["planDeadLetters"];
        readonly put?: never;
        readonly post?: never;
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/dead-letters/retry": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly get?: never;
        readonly put?: never;
        /** Retry exactly these dead letters, through the same policy and halt checks, and report on each */
        readonly post: operations["retryDeadLetters"];
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/dead-letters/drop": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly get?: never;
        readonly put?: never;
        /** Delete exactly these dead letters, and report on each */
        readonly post: operations["dropDeadLetters"];
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/fleets": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        /**
         * List the fleets and flows
         * @description With `Accept: text/event-stream`, the same JSON arrives as a `snapshot` event, at once and on every change.
         */
        readonly get: operations["listFleets"];
        readonly put?: never;
        readonly post?: never;
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/fleets/{fleet}": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        /**
         * Read the agents, queues, budgets, canaries, sources, sinks, nodes and partitions of a fleet or flow
         * @description With `Accept: text/event-stream`, the same JSON arrives as a `snapshot` event, at once and on every change.
         */
        readonly get: operations["getFleet"];
        readonly put?: never;
        readonly post?: never;
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/fleets/{fleet}/series": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        /**
         * Read the throughput, latency, failures and spending of a fleet or one of its agents over time
         * @description With `Accept: text/event-stream`, the same JSON arrives as a `snapshot` event, at once and on every change.
         */
        readonly get: operations["getFleetSeries"];
        readonly put?: never;
        readonly post?: never;
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/messages": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        /**
         * Search the messages of all fleets and flows
         * @description With `Accept: text/event-stream`, the same JSON arrives as a `snapshot` event, at once and on every change.
         */
        readonly get: operations["searchMessages"];
        readonly put?: never;
        readonly post?: never;
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/message-data": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        /** Search the data of the newest 1000 messages that match the filter; `next` continues with older ones */
        readonly get: operations["searchMessageData"];
        readonly put?: never;
        readonly post?: never;
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/fleets/{fleet}/messages": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        /**
         * Search the messages of a fleet: the unfinished and then the finished ones, newest first
         * @description With `Accept: text/event-stream`, the same JSON arrives as a `snapshot` event, at once and on every change.
         */
        readonly get: operations["listMessages"];
        readonly put?: never;
        /** Send a message, and optionally wait for its result */
        readonly post: operations["sendMessage"];
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/fleets/{fleet}/cancel-plan": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        /** List the unfinished messages that match, in order to cancel them */
        readonly get: operations["planCancel"];
        readonly put?: never;
        readonly post?: never;
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/fleets/{fleet}/cancel": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly get?: never;
        readonly put?: never;
        /** Cancel exactly these messages, and report on each */
        readonly post: operations["cancelMessages"];
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/fleets/{fleet}/messages/{id}/timeline": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        /**
         * Read the timeline of the input that a message belongs to
         * @description With `Accept: text/event-stream`, the same JSON arrives as a `snapshot` event, at once and on every change.
         */
        readonly get: operations["getTimeline"];
        readonly put?: never;
        readonly post?: never;
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/fleets/{fleet}/messages/{id}/conversation": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        /**
         * Read a model call of a timeline as a conversation, also while its answer streams
         * @description With `Accept: text/event-stream`, the same JSON arrives as a `snapshot` event, at once and on every change.
         */
        readonly get: operations["getModelConversation"];
        readonly put?: never;
        readonly post?: never;
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/fleets/{fleet}/messages/{id}/prompt": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        /** Read the whole prompt of a model call, with the turns of earlier messages, and its answer */
        readonly get: operations["getModelPrompt"];
        readonly put?: never;
        readonly post?: never;
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/fleets/{fleet}/messages/{id}/value": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        /** Read the whole value of one event of a timeline */
        readonly get: operations["getTimelineValue"];
        readonly put?: never;
        readonly post?: never;
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/fleets/{fleet}/contracts": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        /** List a running fleet's contracts with their JSON Schemas */
        readonly get: operations["listContracts"];
        readonly put?: never;
        readonly post?: never;
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/fleets/{fleet}/messages/{id}/result": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        /** Read the result of a message, or wait for it */
        readonly get: operations["getResult"];
        readonly put?: never;
        readonly post?: never;
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/fleets/{fleet}/messages/{id}/signals/{name}": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly get?: never;
        readonly put?: never;
        /** Answer a handler's waitForSignal */
        readonly post: operations["signalMessage"];
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/fleets/{fleet}/messages/{id}/cancel": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly get?: never;
        readonly put?: never;
        /** Cancel a message and the work that it has caused */
        readonly post: operations["cancelMessage"];
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/fleets/{fleet}/messages/{id}": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        /** Read the state, status and attributes of a message, also while its handler runs or waits */
        readonly get: operations["describeMessage"];
        readonly put?: never;
        readonly post?: never;
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/fleets/{fleet}/search": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        /** Find messages by their attributes, newest first. A short or empty page may have a next one */
        readonly get: operations["findMessages"];
        readonly put?: never;
        readonly post?: never;
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/fleets/{fleet}/messages/{id}/stream": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        /** Follow what the handler of a message writes, as the events chunk, discard and end */
        readonly get: operations["streamMessage"];
        readonly put?: never;
        readonly post?: never;
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/fleets/{fleet}/callbacks/{token}": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly get?: never;
        readonly put?: never;
        /** Answer a handler's ctx.callback, once. The token in the path is the only credential */
        readonly post: operations["completeCallback"];
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/fleets/{fleet}/events": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly get?: never;
        readonly put?: never;
        /** Send CloudEvents in binary, structured or batch mode */
        readonly post: operations["sendCloudEvents"];
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/fleets/{fleet}/outputs": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        /** Follow a fleet's outputs */
        readonly get: operations["streamOutputs"];
        readonly put?: never;
        readonly post?: never;
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/fleets/{fleet}/schedules": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        /** List or search the schedules of a running or stopped fleet: its own, and then each user's */
        readonly get: operations["listSchedules"];
        readonly put?: never;
        readonly post?: never;
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/fleets/{fleet}/schedules/pause": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly get?: never;
        readonly put?: never;
        /** Pause a schedule, also during a halt or while the fleet is stopped */
        readonly post: operations["pauseSchedule"];
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/fleets/{fleet}/schedules/resume": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly get?: never;
        readonly put?: never;
        /** Continue a paused schedule from the present */
        readonly post: operations["resumeSchedule"];
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/fleets/{fleet}/schedules/delete": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly get?: never;
        readonly put?: never;
        /** Delete a schedule, unless the fleet's code defines it */
        readonly post: operations["deleteSchedule"];
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/fleets/{fleet}/users": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        /** List the end users in the order of their messages. A page may be empty although `next` is set */
        readonly get: operations["listUsers"];
        readonly put?: never;
        readonly post?: never;
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/fleets/{fleet}/users/forget": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly get?: never;
        readonly put?: never;
        /** Erase an end user */
        readonly post: operations["forgetUser"];
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/fleets/{fleet}/users/export": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly get?: never;
        readonly put?: never;
        /** Read everything that is held about an end user */
        readonly post: operations["exportUser"];
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/fleets/{fleet}/users/tokens": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly get?: never;
        readonly put?: never;
        /** Create a short-lived token for one end user's browser */
        readonly post: operations["createUserToken"];
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/fleets/{fleet}/conversations": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        /**
         * List an end user's conversations, one for each agent and ordering key, the most recent first
         * @description With `Accept: text/event-stream`, the same JSON arrives as a `snapshot` event, at once and on every change.
         */
        readonly get: operations["listConversations"];
        readonly put?: never;
        readonly post?: never;
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/fleets/{fleet}/turns": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        /**
         * Read 20 turns of a conversation, newest first
         * @description With `Accept: text/event-stream`, the same JSON arrives as a `snapshot` event, at once and on every change.
         */
        readonly get: operations["listTurns"];
        readonly put?: never;
        readonly post?: never;
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/fleets/{fleet}/users/memories": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        /** List an end user's memories, newest first */
        readonly get: operations["listUserMemories"];
        readonly put?: never;
        readonly post?: never;
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/memories/{id}/revise": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly get?: never;
        readonly put?: never;
        /** Correct the text of one memory */
        readonly post: operations["reviseMemory"];
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/memories/{id}/erase": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly get?: never;
        readonly put?: never;
        /** Erase one memory, with its copies */
        readonly post: operations["eraseMemory"];
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/spending": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        /**
         * Add up the spending of runs and fleets by day, agent, model and end user
         * @description With `Accept: text/event-stream`, the same JSON arrives as a `snapshot` event, at once and on every change.
         */
        readonly get: operations["getSpending"];
        readonly put?: never;
        readonly post?: never;
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/fleets/{fleet}/members/tokens": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly get?: never;
        readonly put?: never;
        /** Create a token with which remote members join the mesh */
        readonly post: operations["createMemberToken"];
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/fleets/{fleet}/members": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        /**
         * List the members of a fleet's mesh
         * @description With `Accept: text/event-stream`, the same JSON arrives as a `snapshot` event, at once and on every change.
         */
        readonly get: operations["listMembers"];
        readonly put?: never;
        readonly post?: never;
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/fleets/{fleet}/mesh": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        /**
         * Read the mode, sectors and conflicts of a fleet's mesh
         * @description With `Accept: text/event-stream`, the same JSON arrives as a `snapshot` event, at once and on every change.
         */
        readonly get: operations["getMeshHealth"];
        readonly put?: never;
        readonly post?: never;
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/fleets/{fleet}/mesh/quarantine": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly get?: never;
        readonly put?: never;
        /** Keep members out of new actions and gathers */
        readonly post: operations["quarantineMembers"];
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/fleets/{fleet}/mesh/heal": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly get?: never;
        readonly put?: never;
        /** End the quarantine of members, or of all, and close their breakers */
        readonly post: operations["healMembers"];
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/fleets/{fleet}/mesh/register": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly get?: never;
        readonly put?: never;
        /** Make the serverless function at a URL a member */
        readonly post: operations["registerFunction"];
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/fleets/{fleet}/mesh/revoke": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly get?: never;
        readonly put?: never;
        /** Revoke member tokens or the keys of members or external agents, and disconnect those members */
        readonly post: operations["revokeKeys"];
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/fleets/{fleet}/actions": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly get?: never;
        readonly put?: never;
        /** Have members commit an action at a common time */
        readonly post: operations["act"];
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/fleets/{fleet}/mesh/clear": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly get?: never;
        readonly put?: never;
        /** Delete a contract's current values */
        readonly post: operations["clearCurrentValues"];
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/fleets/{fleet}/gathers": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly get?: never;
        readonly put?: never;
        /** Ask the members that offer a contract, until a quorum has answered */
        readonly post: operations["gather"];
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/fleets/{fleet}/mesh/broadcast": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly get?: never;
        readonly put?: never;
        /** Send a text to the members, and count receipts and acknowledgements */
        readonly post: operations["broadcast"];
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/fleets/{fleet}/mesh/ask": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly get?: never;
        readonly put?: never;
        /** Ask a sample of the members, and group equal answers */
        readonly post: operations["ask"];
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/fleets/{fleet}/mesh/delegate": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly get?: never;
        readonly put?: never;
        /** Give a task to the best available member, and wait for its answer */
        readonly post: operations["delegate"];
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/memories": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        /** List the memories of the state directory */
        readonly get: operations["listMemories"];
        readonly put?: never;
        readonly post?: never;
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/memories/search": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        /** Search one memory, with the provenance of each result */
        readonly get: operations["searchMemory"];
        readonly put?: never;
        readonly post?: never;
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/policy": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        /** Read the active policy and its history */
        readonly get: operations["getPolicy"];
        readonly put?: never;
        readonly post?: never;
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/policy/decisions": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        /** List the policy decisions in a ledger, newest first */
        readonly get: operations["listPolicyDecisions"];
        readonly put?: never;
        readonly post?: never;
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/ledgers": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        /** List the ledgers of the state directory and the cluster */
        readonly get: operations["listLedgers"];
        readonly put?: never;
        readonly post?: never;
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/ledgers/{ledger}/entries": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        /** Search a ledger, newest first */
        readonly get: operations["searchLedger"];
        readonly put?: never;
        readonly post?: never;
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/ledgers/{ledger}/entries/{index}": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        /** Read one ledger entry with its inclusion proof */
        readonly get: operations["getLedgerEntry"];
        readonly put?: never;
        readonly post?: never;
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/verification": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        /** Verify every ledger, or join the verification that is in progress */
        readonly get: operations["verifyLedgers"];
        readonly put?: never;
        readonly post?: never;
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/me": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        /** Describe the caller */
        readonly get: operations["getMe"];
        readonly put?: never;
        readonly post?: never;
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/coding-agents": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        /** List the coding agents that have worked in the repository, the highest score first */
        readonly get: operations["listCodingAgents"];
        readonly put?: never;
        readonly post?: never;
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/runs": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        /**
         * List the runs, newest first
         * @description With `Accept: text/event-stream`, the same JSON arrives as a `snapshot` event, at once and on every change.
         */
        readonly get: operations["listRuns"];
        readonly put?: never;
        /** Start a planned run, which outlives the server. Fails if the plan has changed */
        readonly post: operations["startRun"];
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/held-changes": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        /**
         * List the changes of all runs that need review
         * @description With `Accept: text/event-stream`, the same JSON arrives as a `snapshot` event, at once and on every change.
         */
        readonly get: operations["listHeldChanges"];
        readonly put?: never;
        readonly post?: never;
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/runs/{run}": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        /**
         * Get the state, cost and next step of a run
         * @description With `Accept: text/event-stream`, the same JSON arrives as a `snapshot` event, at once and on every change.
         */
        readonly get: operations["getRun"];
        readonly put?: never;
        readonly post?: never;
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/runs/{run}/tasks": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        /**
         * List the tasks of a run, each after those that it needs
         * @description With `Accept: text/event-stream`, the same JSON arrives as a `snapshot` event, at once and on every change.
         */
        readonly get: operations["listTasks"];
        readonly put?: never;
        /** Add a task to a live run. It uses the run's agents, checks and limits */
        readonly post: operations["addTask"];
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/runs/{run}/graph": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        /**
         * Get the state and dependencies of all tasks of a run at once
         * @description With `Accept: text/event-stream`, the same JSON arrives as a `snapshot` event, at once and on every change.
         */
        readonly get: operations["getTaskGraph"];
        readonly put?: never;
        readonly post?: never;
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/runs/{run}/tasks/{task}": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        /**
         * Get a task with its attempts and their verdicts
         * @description With `Accept: text/event-stream`, the same JSON arrives as a `snapshot` event, at once and on every change.
         */
        readonly get: operations["getTask"];
        readonly put?: never;
        readonly post?: never;
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/board": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        /**
         * List the tasks of runs and of fleets' coding agents by state, the most recent first
         * @description With `Accept: text/event-stream`, the same JSON arrives as a `snapshot` event, at once and on every change.
         */
        readonly get: operations["getBoard"];
        readonly put?: never;
        readonly post?: never;
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/fleets/{fleet}/coding-agents/{agent}/tasks/{task}": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        /**
         * Get a task of a fleet's coding agent, with its conversation
         * @description With `Accept: text/event-stream`, the same JSON arrives as a `snapshot` event, at once and on every change.
         */
        readonly get: operations["getFleetTask"];
        readonly put?: never;
        readonly post?: never;
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/fleets/{fleet}/coding-agents/{agent}/tasks/{task}/changes/{change}/files": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        /** List the files of the task's latest change */
        readonly get: operations["listFleetTaskFiles"];
        readonly put?: never;
        readonly post?: never;
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/fleets/{fleet}/coding-agents/{agent}/tasks/{task}/changes/{change}/diff": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        /** Get the side-by-side diff of one file of that change */
        readonly get: operations["getFleetTaskDiff"];
        readonly put?: never;
        readonly post?: never;
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/fleets/{fleet}/coding-agents/{agent}/tasks/{task}/reply": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly get?: never;
        readonly put?: never;
        /** Send a message and line comments to the task's agent, under the fleet's budget, policy and halts */
        readonly post: operations["replyToFleetTask"];
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/fleets/{fleet}/coding-agents/{agent}/tasks/{task}/approve": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly get?: never;
        readonly put?: never;
        /** Approve the task's held change. Fails if it holds another */
        readonly post: operations["approveFleetTask"];
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/runs/{run}/tasks/{task}/attempts/{attempt}/transcript": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        /**
         * Get what the agent or the reviewer of an attempt said and did, with secrets masked
         * @description With `Accept: text/event-stream`, the same JSON arrives as a `snapshot` event, at once and on every change.
         */
        readonly get: operations["getTranscript"];
        readonly put?: never;
        readonly post?: never;
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/runs/{run}/tasks/{task}/attempts/{attempt}/files": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        /** List the files that an attempt changed */
        readonly get: operations["listChangedFiles"];
        readonly put?: never;
        readonly post?: never;
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/runs/{run}/tasks/{task}/attempts/{attempt}/diff": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        /** Get the side-by-side diff of one changed file */
        readonly get: operations["getDiff"];
        readonly put?: never;
        readonly post?: never;
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/runs/{run}/tasks/{task}/attempts/{attempt}/live-diff": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        /**
         * Get what the agent of a running attempt has changed so far, with secrets masked
         * @description With `Accept: text/event-stream`, the same JSON arrives as a `snapshot` event, at once and on every change.
         */
        readonly get: operations["getLiveDiff"];
        readonly put?: never;
        readonly post?: never;
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/runs/{run}/images/{name}": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        /** Get an image that is attached to the run's tasks or to a reply */
        readonly get: operations["getAttachedImage"];
        readonly put?: never;
        readonly post?: never;
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/runs/{run}/tasks/{task}/attempts/{attempt}/pictures": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        /** List the images that the checks write differently with an attempt's change */
        readonly get: operations["listPictures"];
        readonly put?: never;
        readonly post?: never;
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/runs/{run}/tasks/{task}/attempts/{attempt}/pictures/{picture}": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        /** Get one of those images without and with the change, by its position in the list, from 0 */
        readonly get: operations["getPicture"];
        readonly put?: never;
        readonly post?: never;
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/runs/{run}/tasks/{task}/attempts/{attempt}/image": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        /** Get a changed image file without and with the change */
        readonly get: operations["getImageFile"];
        readonly put?: never;
        readonly post?: never;
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/runs/{run}/tasks/{task}/approve": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly get?: never;
        readonly put?: never;
        /** Approve a held change. It is checked again, and is ready if the state is `landed` */
        readonly post: operations["approveChange"];
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/runs/{run}/tasks/{task}/reject": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly get?: never;
        readonly put?: never;
        /** Reject a held change, and start the task's next attempt with the comment. A run that has ended continues */
        readonly post: operations["rejectChange"];
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/runs/{run}/tasks/{task}/reply": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly get?: never;
        readonly put?: never;
        /** Send a message and line comments to a task's agent. A run that has ended continues under its own limits */
        readonly post: operations["replyToTask"];
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/runs/{run}/tasks/{task}/cancel": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly get?: never;
        readonly put?: never;
        /** Cancel one task of a live run for good */
        readonly post: operations["cancelTask"];
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/runs/{run}/landing": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        /** Show what landing the run would do to the branch that is checked out */
        readonly get: operations["planLanding"];
        readonly put?: never;
        readonly post?: never;
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/runs/{run}/land": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly get?: never;
        readonly put?: never;
        /** Check the planned commits again and move the branch. Fails if the plan has changed */
        readonly post: operations["landRun"];
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/runs/{run}/tasks/{task}/pull-request": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly get?: never;
        readonly put?: never;
        /** Open or update the pull request of a ready task, like `skein pr` */
        readonly post: operations["publishTask"];
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/runs/{run}/tasks/{task}/dismiss": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly get?: never;
        readonly put?: never;
        /** Set aside a task that is ready, is held, has failed or asks a question */
        readonly post: operations["dismissTask"];
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/runs/{run}/tasks/{task}/attempts/{attempt}/pick": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly get?: never;
        readonly put?: never;
        /** Replace the task's change with that of another attempt. Answers with the task in which the work continues */
        readonly post: operations["pickAttempt"];
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/run-options": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        /** List the agents, task files and cost limit that a new run can have */
        readonly get: operations["getRunOptions"];
        readonly put?: never;
        readonly post?: never;
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/run-plans": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly get?: never;
        readonly put?: never;
        /** Show the tasks, commands and limits of a new run, without starting it */
        readonly post: operations["planRun"];
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/runs/{run}/resume": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly get?: never;
        readonly put?: never;
        /** Start a new session of a run that has ended, which also retries the tasks that were given up */
        readonly post: operations["resumeRun"];
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/halts/{halt}/runs": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        /** List the runs that an active halt of the state directory has stopped. Lifting it does not resume them */
        readonly get: operations["listHaltedRuns"];
        readonly put?: never;
        readonly post?: never;
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/runs/{run}/tasks/{task}/preview": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        /**
         * The state, URL and log of a task's preview on this server
         * @description With `Accept: text/event-stream`, the same JSON arrives as a `snapshot` event, at once and on every change.
         */
        readonly get: operations["getPreview"];
        readonly put?: never;
        /** Start the application with a task's change, like `skein open --serve`, unless it is running */
        readonly post: operations["startPreview"];
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
    readonly "/api/v1/runs/{run}/tasks/{task}/preview/stop": {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly get?: never;
        readonly put?: never;
        /** Stop a task's preview */
        readonly post: operations["stopPreview"];
        readonly delete?: never;
        readonly options?: never;
        readonly head?: never;
        readonly patch?: never;
        readonly trace?: never;
    };
}
export type webhooks = Record<string, never>;
export interface components {
    schemas: {
        readonly ActRequest: {
            /** @description A type such as shop.event.ticket.v1, or the name in it */
            readonly contract: string;
            readonly data: unknown;
            readonly members?: readonly string[];
            readonly labels?: {
                readonly [key: string]: string;
            };
            /** @enum {unknown} */
            readonly priority?: 0 | 1 | 2 | 3;
            readonly timeoutMs?: number;
            readonly quorum?: number;
            /** @description The largest share in conflict */
            readonly conflictMax?: number;
            /** @description The largest share still preparing */
            readonly transitMax?: number;
            /** @description Abort if an enrolled member is away or quarantined */
            readonly requireAll?: boolean;
            /** @description Keep it as the current value, which members get when they join */
            readonly keep?: boolean;
            /** @description The target time, in milliseconds since the epoch */
            readonly at?: number;
            readonly windowMs?: number;
            /** @description Spare time before the target time */
            readonly marginMs?: number;
            /** @enum {string} */
            readonly outcomes?: "all" | "exceptions";
        };
        readonly ActResponse: {
            readonly id: string;
            /** @enum {string} */
            readonly decision: "commit" | "abort";
            readonly reason: string;
            readonly type: string;
            readonly at: number | null;
            readonly windowMs: number;
            readonly unreachable: readonly string[];
            /** @description The enrolled members that were not connected */
            readonly away?: readonly string[];
            readonly kept?: boolean;
            readonly counts: {
                readonly invited: number;
                readonly prepared: number;
                readonly committed: number;
                readonly insideWindow: number;
                readonly uncertain: number;
                readonly aborted: number;
                readonly missed: number;
                readonly failed: number;
                readonly unknown: number;
                readonly quarantined: number;
            };
            readonly members: readonly {
                readonly name: string;
                readonly node: string | null;
                readonly outcome: string;
                readonly reason?: string;
                readonly conflict?: string;
                readonly lateMs?: number;
                readonly prepareMs?: number;
                readonly clockBoundMs?: number;
            }[];
        };
        readonly AddTaskRequest: {
            readonly title: string;
            readonly text?: string;
            /** @description Ids of tasks that must be ready first */
            readonly needs?: readonly string[];
            /** @description Globs of the paths that it may change. They waive no review */
            readonly files?: readonly string[];
            /** @description What the task requires of its agent */
            readonly capabilities?: readonly string[];
        };
        /** Alert */
        readonly Alert: {
            /** @description The host, node or fleet */
            readonly subject: string;
            /** @description The alert rule, or a kind of `attention` in `skein status` */
            readonly rule: string;
            /** @enum {string} */
            readonly severity: "page" | "ticket";
            readonly detail: string;
            /** @description What to do: the runbook's section in Markdown, or a short step; may be empty */
            readonly advice: string;
            /** @description The place of that section in the package */
            readonly runbook: string | null;
        };
        readonly AnswerQuestionRequest: {
            /** @description The answer */
            readonly value?: unknown;
            /** @description The reason, which may be empty */
            readonly decline?: string;
        };
        readonly AnswerQuestionResponse: {
            readonly id: string;
            readonly by: string;
            readonly declined: boolean;
        };
        /** Approval */
        readonly Approval: {
            /** @description `approval/` and the start of `hash`, so the id also names the content */
            readonly id: string;
            readonly fleet: string;
            /** @description Who handles the message once it is approved. Empty for an output */
            readonly agents: readonly string[];
            /** @description The text of the policy's `@approval` annotation */
            readonly reason: string;
            readonly type: string;
            /** @description A list leaves out the data of a large message */
            readonly data?: unknown;
            /** @description The end user of the message */
            readonly user?: string;
            readonly messageId: string;
            readonly correlation: string;
            /** @description For a tool call: the message that has asked, unless that is the input */
            readonly askedBy?: string;
            readonly hash: string;
            readonly requestedAt: string;
            /** @description The latest 16 rejections that have led up to this request, oldest first. A user token gets none */
            readonly rejections?: readonly {
                readonly by: string;
                readonly comment: string;
                readonly at: string;
                /** @description False if it was about other data of the same contract */
                readonly isSameRequest: boolean;
                /** @description Absent if the handler has asked again by itself */
                readonly retriedAt?: string;
                /** @description Absent if a program has retried it */
                readonly retriedBy?: string;
            }[];
        };
        /** ApprovalDecision */
        readonly ApprovalDecision: {
            readonly id: string;
            /** @enum {string} */
            readonly decision: "approve" | "reject";
            readonly by: string;
            /** @enum {string} */
            readonly applied: "now" | "on-next-start";
        };
        readonly ApproveChangeRequest: {
            /** @description The commit that was reviewed. Fails if the task holds another */
            readonly change: string;
            /** @description A rejection needs one */
            readonly comment?: string;
        };
        readonly ApproveChangeResponse: {
            readonly run: string;
            readonly task: components["schemas"]["TaskState"];
            readonly decision: string;
            readonly next: readonly string[];
        };
        readonly ApproveFleetTaskRequest: {
            readonly change: string;
        };
        readonly ApproveMessageRequest: {
            /** @description Refuses the decision unless the message has this hash */
            readonly hash?: string;
            readonly comment?: string;
        };
        readonly AskRequest: {
            readonly text: string;
            /** @description Names of members, agents, clusters or sectors, or class/A to class/F */
            readonly members?: readonly string[];
            readonly labels?: {
                readonly [key: string]: string;
            };
            /** @description The value of the label capability, or the name of a contract */
            readonly capability?: string;
            /** @enum {unknown} */
            readonly priority?: 0 | 1 | 2 | 3;
            readonly timeoutMs?: number;
            readonly quorum?: number | {
                readonly count: number;
            };
            /** @description Default: 100 */
            readonly sample?: number;
        };
        readonly AskResponse: {
            readonly id: string;
            readonly reached: boolean;
            readonly invited: number;
            readonly failures: readonly components["schemas"]["MemberFailure"][];
            readonly unanswered: readonly string[];
            readonly away?: readonly string[];
            readonly durationMs: number;
            readonly answered: number;
            /** @description The most frequent first */
            readonly groups: readonly {
                readonly value: unknown;
                readonly members: readonly string[];
            }[];
        };
        /** Board */
        readonly Board: {
            readonly items: readonly components["schemas"]["BoardCard"][];
            readonly next: string | null;
            readonly counts: components["schemas"]["BoardCounts"];
            /** @description The sources that could not be read, and why */
            readonly unreadable: readonly string[];
        };
        /** BoardCard */
        readonly BoardCard: {
            /** @enum {string} */
            readonly column: "queued" | "working" | "needs-you" | "not-done" | "done";
            /** @description Of the task, or of its ticket */
            readonly state: string;
            readonly run: string | null;
            readonly fleet: string | null;
            readonly agent: string;
            readonly task: string | null;
            readonly title: string;
            readonly detail: string;
            /** @description The label of a finished task, such as `confirmed`, or what is being done for its evidence */
            readonly note: string;
            readonly since: string;
            readonly ticket: components["schemas"]["TicketLink"] | null;
            readonly pullRequest: string | null;
            readonly landedOn: string | null;
            readonly label: ("confirmed" | "verified" | "unverified") | null;
            /** @description The gaps in its evidence, such as code that no test checks */
            readonly unchecked: readonly string[];
            readonly place: components["schemas"]["TaskPlace"] | null;
        };
        /**
         * BoardCounts
         * @description The number of tasks in each column of the board
         */
        readonly BoardCounts: {
            readonly queued: number;
            readonly working: number;
            readonly "needs-you": number;
            readonly "not-done": number;
            readonly done: number;
        };
        readonly BroadcastRequest: {
            readonly text: string;
            /** @description Names of members, agents, clusters or sectors, or class/A to class/F */
            readonly members?: readonly string[];
            readonly labels?: {
                readonly [key: string]: string;
            };
            /** @description The value of the label capability, or the name of a contract */
            readonly capability?: string;
            /** @enum {unknown} */
            readonly priority?: 0 | 1 | 2 | 3;
            readonly timeoutMs?: number;
            readonly quorum?: number | {
                readonly count: number;
            };
            /** @description The target time, in milliseconds since the epoch */
            readonly at?: number;
        };
        readonly BroadcastResponse: {
            readonly id: string;
            readonly reached: boolean;
            readonly invited: number;
            readonly failures: readonly components["schemas"]["MemberFailure"][];
            readonly unanswered: readonly string[];
            readonly away?: readonly string[];
            readonly durationMs: number;
            readonly received: number;
            /** @description The people to whose inbox it was delivered */
            readonly inInbox: readonly string[];
            readonly acknowledged: number;
            /** @description The members that do not take broadcasts */
            readonly unsupported: readonly string[];
            /** @description The members that are quarantined or behind a breaker */
            readonly unavailable: readonly string[];
        };
        /** CanaryTally */
        readonly CanaryTally: {
            readonly attempts: number;
            readonly failed: number;
            readonly late: number;
        };
        readonly CancelMessageResponse: {
            /** @description The message's own id after a send, and otherwise the id in the path */
            readonly id: string;
        };
        readonly CancelMessagesRequest: {
            readonly ids: readonly string[];
        };
        /** CancelPlan */
        readonly CancelPlan: {
            readonly ids: readonly string[];
            readonly groups: readonly {
                readonly agent: string;
                readonly state: string;
                readonly count: number;
            }[];
            readonly summary: string;
            /** @description What is missing from this answer, in sentences */
            readonly notes: readonly string[];
        };
        /** CancelledMessages */
        readonly CancelledMessages: {
            readonly cancelled: readonly string[];
            /** @description They were not open any more */
            readonly gone: readonly string[];
            readonly failed: readonly {
                readonly id: string;
                readonly error: string;
            }[];
        };
        /** ChangedFile */
        readonly ChangedFile: {
            readonly path: string;
            readonly from: string | null;
            /** @description added, modified, deleted, renamed or retyped */
            readonly status: string;
            readonly modes: readonly string[];
            readonly binary: boolean;
            readonly added: number;
            readonly removed: number;
            /** @description The kinds of the reasons for review that name this file */
            readonly heldFor: readonly string[];
            /** @description Whether it has tests of the task's reproduction */
            readonly isReproduction: boolean;
            readonly role: ("migration" | "migration snapshot" | "lock file") | null;
            /** @description Whether it is a binary file with the name of a PNG, JPEG, GIF or WebP image */
            readonly isImage: boolean;
            /** @description Whether a review shows it only on request: a long change of a lock file, or a migration's snapshot */
            readonly isFolded: boolean;
            /** @description Whether its diff marks lines that no test checks */
            readonly hasUncheckedLines: boolean;
        };
        /** ChangedFiles */
        readonly ChangedFiles: {
            readonly items: readonly components["schemas"]["ChangedFile"][];
            readonly next: string | null;
            /** @description The commit that an approval must name */
            readonly change: string;
            /** @description The commit that is shown, which also has the reproduction and derived files */
            readonly commit?: string;
            readonly total: number;
            readonly added: number;
            readonly removed: number;
        };
        /** ChangedMemory */
        readonly ChangedMemory: {
            /** @description The ids of the memory and of its owner's duplicates */
            readonly changed: readonly string[];
            /** @description What still has the old text, in sentences */
            readonly remaining: readonly string[];
        };
        /** CheckVerdict */
        readonly CheckVerdict: {
            readonly check: string;
            /** @description `green` (passed), `red` (failed), `timed-out` or `unavailable` (could not run) */
            readonly status: string;
            readonly cause: string;
            readonly passed: number;
            readonly failed: number;
            /** @description The number of tests that were skipped */
            readonly skipped: number;
            readonly findings: number;
            readonly durationMs: number;
            /** @description Whether the result was reused from an identical tree */
            readonly cached: boolean;
            /** @description What could hide a new failure */
            readonly notCompared?: string;
            /** @description How many tests were skipped, why, and the grant that may let them run */
            readonly skipNote?: string;
        };
        readonly ClearCurrentValuesRequest: {
            /** @description A type such as shop.event.ticket.v1, or the name in it */
            readonly contract: string;
        };
        readonly ClearCurrentValuesResponse: {
            /** @description The ids of the actions that were kept */
            readonly cleared: readonly string[];
        };
        /** CodingAgent */
        readonly CodingAgent: {
            readonly name: string;
            readonly description: string;
            readonly capabilities: readonly string[];
            /** @description Millionths of a USD; null if unknown */
            readonly attemptPrice: number | null;
            readonly reputation: {
                readonly score: number;
                readonly parts: {
                    readonly accuracy: number;
                    readonly contribution: number;
                    readonly efficiency: number;
                    readonly trust: number;
                };
                /** @description Halves every 30 days */
                readonly successes: number;
                /** @description Halves every 30 days */
                readonly failures: number;
                readonly capabilities: readonly {
                    readonly name: string;
                    /** @description Halves every 30 days */
                    readonly successes: number;
                    /** @description Halves every 30 days */
                    readonly failures: number;
                }[];
                /** @description Halves every 30 days */
                readonly tasks: number;
                /** @description Halves every 30 days */
                readonly shares: number;
                /** @description Millionths of a USD; null if unknown */
                readonly meanCost: number | null;
                /** @description Millionths of a USD; null if unknown */
                readonly costPerLanded: number | null;
                readonly attempts: number;
                readonly landed: number;
                readonly reverted: number;
                readonly repaired: number;
                readonly builtOn: number;
                readonly takenOver: number;
            };
            readonly reverts: readonly {
                readonly run: string;
                readonly task: string;
                readonly commit: string;
            }[];
            readonly otherAttempts: number;
            readonly resetAt: string | null;
        };
        readonly CompleteCallbackResponse: {
            /** @constant */
            readonly received: true;
        };
        /** ConversationSummary */
        readonly ConversationSummary: {
            readonly agent: string;
            /** @description The ordering key */
            readonly key: string | null;
            /** @description What the message in `state` says: a failed or unfinished one, or else the first */
            readonly title: string | null;
            readonly turns: number;
            /** @enum {string} */
            readonly state: "queued" | "running" | "waiting" | "approval" | "completed" | "failed" | "cancelled";
            /** @description The time of its newest message */
            readonly at: number;
        };
        /** ConversationTurn */
        readonly ConversationTurn: {
            /** @description The id of the message */
            readonly id: string;
            /** @enum {string} */
            readonly state: "queued" | "running" | "waiting" | "approval" | "completed" | "failed" | "cancelled";
            readonly at: number;
            readonly error: string | null;
            /** @description The agent that sent it for the user. Null for an input */
            readonly sender: string | null;
            readonly question: {
                readonly text: string;
                /** @description Whether the text describes data that is not a text */
                readonly isSummary: boolean;
            } | null;
            readonly answer: {
                readonly text: string;
                /** @description Whether the text describes data that is not a text */
                readonly isSummary: boolean;
            } | null;
            readonly cost: components["schemas"]["TimelineCost"];
            readonly steps: readonly {
                /** @description The id of the event in the message's timeline */
                readonly id: string;
                /** @enum {string} */
                readonly kind: "model" | "step" | "approval";
                readonly name: string;
                readonly status: string;
                readonly detail: string;
                readonly cost?: components["schemas"]["TimelineCost"];
                /** @description Whether the prompt of a model call was recorded */
                readonly hasPrompt?: boolean;
            }[];
        };
        readonly CreateMemberTokenRequest: {
            /** @description Names, or prefixes such as sensor-* */
            readonly members: readonly string[];
            readonly contracts?: readonly string[];
            readonly labels?: {
                readonly [key: string]: string;
            };
            /** @description At most 366 days. Default: a day */
            readonly ttlMs?: number;
            /** @description How long the keys that it enrols are admitted. Default: ttlMs */
            readonly grantMs?: number;
            /** @description 1,000 to 60,000. Default: 5,000 */
            readonly leaseMs?: number;
        };
        readonly CreateMemberTokenResponse: {
            /** @description Names the token for a revocation */
            readonly id: string;
            readonly token: string;
            /** @description In milliseconds since the epoch */
            readonly expiresAt: number;
            /** @description Present if grantMs was given */
            readonly grantExpiresAt?: number;
        };
        readonly CreateUserTokenRequest: {
            readonly user: string;
            readonly contracts: readonly string[];
            /** @description The signals that the user may send. Default: none */
            readonly signals?: readonly string[];
            /** @description The tools whose own request for approval the user answers. Needs the role approver too */
            readonly confirms?: readonly string[];
            /** @description At most a day. Default: 15 minutes */
            readonly ttlMs?: number;
        };
        readonly CreateUserTokenResponse: {
            readonly token: string;
            /** @description In milliseconds since the epoch */
            readonly expiresAt: number;
        };
        /** CurrentValue */
        readonly CurrentValue: {
            readonly id: string;
            readonly type: string;
            readonly since: number;
            readonly members?: readonly string[];
            readonly labels?: {
                readonly [key: string]: string;
            };
        };
        /** DeadLetterAddress */
        readonly DeadLetterAddress: {
            readonly host: string;
            readonly key: string;
        };
        /** DeadLetterGroup */
        readonly DeadLetterGroup: {
            readonly id: string;
            readonly fleet: string | null;
            /** @description The fleet, or else the run or host */
            readonly place: string;
            readonly agent: string;
            readonly step: string | null;
            /** @description The class of the error, or else the reason of the refusal */
            readonly errorClass: string;
            /** @description The error, with `*` for the parts that vary */
            readonly pattern: string;
            /** @description The error of the newest */
            readonly example: string;
            readonly count: number;
            readonly users: number;
            /** @description Those that are retried when their stopped host opens */
            readonly retryPending: number;
            readonly firstAt: number;
            readonly lastAt: number;
        };
        /** DeadLetterGroupList */
        readonly DeadLetterGroupList: {
            readonly items: readonly components["schemas"]["DeadLetterGroup"][];
            readonly next: string | null;
            /** @description The number of dead letters that match */
            readonly total: number;
            /** @description The sources that could not be read, and why */
            readonly unreadable: readonly string[];
        };
        /** DeadLetterMessageList */
        readonly DeadLetterMessageList: {
            readonly items: readonly components["schemas"]["MessageRow"][];
            readonly next: string | null;
            /** @description The number of dead letters that match */
            readonly total: number;
            /** @description How many invalid records were ever dropped to make space for newer ones, if any */
            readonly droppedInvalid?: number;
            /** @description The sources that could not be read, and why */
            readonly unreadable: readonly string[];
        };
        /** DeadLetterPlan */
        readonly DeadLetterPlan: {
            readonly letters: readonly components["schemas"]["DeadLetterAddress"][];
            readonly effects: readonly {
                /** @description The fleet, or else the run or host */
                readonly place: string;
                readonly agent: string;
                /** @description What the retry of each keeps and runs */
                readonly summary: string;
                /** @description Finished steps may run again */
                readonly repeats: boolean;
                readonly keys: readonly string[];
            }[];
            /** @description The sources that could not be read, and why */
            readonly unreadable: readonly string[];
        };
        readonly DecideQuestionRequest: {
            /** @description The answer */
            readonly value?: unknown;
            /** @description The reason, which may be empty */
            readonly decline?: string;
        };
        readonly DecideQuestionResponse: {
            readonly id: string;
            readonly by: string;
            readonly declined: boolean;
        };
        readonly DelegateRequest: {
            readonly text: string;
            /** @description Names of members, agents, clusters or sectors, or class/A to class/F */
            readonly members?: readonly string[];
            readonly labels?: {
                readonly [key: string]: string;
            };
            /** @description The value of the label capability, or the name of a contract */
            readonly capability?: string;
            /** @enum {unknown} */
            readonly priority?: 0 | 1 | 2 | 3;
            readonly timeoutMs?: number;
            /** @description The capability of each stage of a pipeline */
            readonly stages?: readonly string[];
        };
        readonly DelegateResponse: {
            readonly id: string;
            /** @enum {string} */
            readonly outcome: "done" | "failed" | "timeout" | "unknown";
            readonly member: string;
            readonly node: string | null;
            readonly value?: unknown;
            readonly error?: string;
            readonly failures: readonly components["schemas"]["MemberFailure"][];
            readonly durationMs: number | null;
            readonly stages?: readonly {
                readonly id: string;
                /** @enum {string} */
                readonly outcome: "done" | "failed" | "timeout" | "unknown";
                readonly member: string;
                readonly node: string | null;
                readonly value?: unknown;
                readonly error?: string;
                readonly failures: readonly components["schemas"]["MemberFailure"][];
                readonly durationMs: number | null;
                readonly capability: string;
            }[];
        };
        readonly DeleteScheduleRequest: {
            readonly name: string;
            /** @description The end user whose schedule it is. Default: the fleet's own */
            readonly user?: string;
        };
        readonly DeleteScheduleResponse: {
            /** @description As it is now. Null after a deletion */
            readonly schedule: components["schemas"]["FleetSchedule"] | null;
        };
        readonly DescribeMessageResponse: {
            readonly id: string;
            /** @description The id that its sender chose */
            readonly name?: string;
            /** @description Its end user */
            readonly user?: string;
            readonly type: string | null;
            /** @enum {string} */
            readonly state: "delayed" | "queued" | "running" | "waiting" | "completed" | "failed" | "cancelled";
            /** @description The last value of `ctx.setStatus`, or null */
            readonly status: unknown;
            readonly attributes: {
                readonly [key: string]: string | number | boolean;
            };
            readonly waitsFor: readonly {
                readonly kind: string;
                readonly name: string;
                readonly until: number | null;
            }[];
            readonly error?: string;
        };
        /** DiffHunk */
        readonly DiffHunk: {
            readonly head: string;
            readonly rows: readonly components["schemas"]["DiffRow"][];
        };
        /** DiffLine */
        readonly DiffLine: {
            readonly number: number;
            readonly parts: readonly {
                readonly text: string;
                readonly differs: boolean;
            }[];
        };
        /**
         * DiffMark
         * @description Present if the tests do not pin down the added line, or the removal if the row has none
         */
        readonly DiffMark: {
            readonly symbol: string;
            readonly meaning: string;
            readonly notes: readonly string[];
        };
        /** DiffRow */
        readonly DiffRow: {
            readonly before: components["schemas"]["DiffLine"] | null;
            readonly after: components["schemas"]["DiffLine"] | null;
            readonly same: boolean;
            readonly mark?: components["schemas"]["DiffMark"];
        };
        readonly DropDeadLetterResponse: {
            /** @description A ledger name such as `host/flow/support`, or the number of a run */
            readonly host: string;
            readonly key: string;
            /**
             * @description `noted`: the host is stopped, and retries it when it opens
             * @enum {string}
             */
            readonly done: "handed-in" | "dropped" | "noted";
        };
        readonly DropDeadLettersRequest: {
            readonly letters: readonly components["schemas"]["DeadLetterAddress"][];
        };
        /** EditedTask */
        readonly EditedTask: {
            readonly run: string;
            readonly task: components["schemas"]["TaskState"];
        };
        /**
         * EndUser
         * @description With their newest unfinished message, or else their newest
         */
        readonly EndUser: {
            readonly user: string;
            readonly agent: string;
            /** @enum {string} */
            readonly state: "queued" | "running" | "waiting" | "approval" | "completed" | "failed" | "cancelled";
            readonly at: number;
        };
        readonly EraseMemoryRequest: {
            /** @description Selects this fleet's memory, also in a cluster */
            readonly fleet?: string;
            /** @description Selects a memory of the state directory. Default: the one without a name */
            readonly memory?: string;
        };
        readonly ExportUserRequest: {
            readonly user: string;
        };
        readonly ExportUserResponse: {
            readonly user: string;
            /** @description Their data in plain sections, to hand to the user */
            readonly report?: {
                readonly schedules?: readonly ({
                    readonly name: string;
                } & {
                    readonly [key: string]: unknown;
                })[];
                readonly spending: {
                    readonly tokens: number;
                    readonly usd: number;
                };
            } & {
                readonly [key: string]: unknown;
            };
            readonly messages: readonly unknown[];
            readonly states: readonly unknown[];
            readonly records: {
                readonly [key: string]: readonly unknown[];
            };
            readonly inputs: readonly unknown[];
            readonly entries: readonly unknown[];
            readonly memories: readonly unknown[];
            readonly queued: readonly unknown[];
            /** @description What was not reached, and why. Empty if the result is complete */
            readonly unreached: readonly string[];
        };
        /** FieldError */
        readonly FieldError: {
            readonly path: string;
            readonly problem: string;
        };
        /** FileDiff */
        readonly FileDiff: {
            readonly items: readonly components["schemas"]["DiffHunk"][];
            readonly next: string | null;
            readonly omitted: string | null;
        };
        readonly FindMessagesResponse: {
            readonly items: readonly {
                readonly id: string;
                /** @description The id that its sender chose */
                readonly name?: string;
                /** @description Its end user */
                readonly user?: string;
                readonly type: string | null;
                /** @enum {string} */
                readonly state: "delayed" | "queued" | "running" | "waiting" | "completed" | "failed" | "cancelled";
                /** @description The last value of `ctx.setStatus`, or null */
                readonly status: unknown;
                readonly attributes: {
                    readonly [key: string]: string | number | boolean;
                };
                readonly waitsFor: readonly {
                    readonly kind: string;
                    readonly name: string;
                    readonly until: number | null;
                }[];
                readonly error?: string;
            }[];
            readonly next: string | null;
        };
        /** FleetAgent */
        readonly FleetAgent: {
            readonly name: string;
            readonly inputs: readonly string[];
            readonly outputs: readonly string[];
            readonly queued: number;
            readonly running: number;
            /** @description For a timer, a signal or a call */
            readonly waiting: number;
            readonly approval: number;
            /** @description Messages that ever completed, including pruned and erased ones */
            readonly completed: number;
            /** @description The messages that the list with `state=failed` has now */
            readonly failed: number;
            /** @description Messages that ever became dead letters, including those that were retried */
            readonly everFailed: number;
            readonly failedAttempts: number;
            readonly p50Ms: number | null;
            readonly p95Ms: number | null;
            readonly sloMs: number | null;
            readonly budget: components["schemas"]["FleetBudget"] | null;
            readonly canary: {
                readonly version: string;
                /** @enum {string} */
                readonly state: "trying" | "promoted" | "rolled-back";
                readonly percent: number;
                readonly since: number;
                readonly reason: string;
                readonly stable: components["schemas"]["CanaryTally"];
                readonly candidate: components["schemas"]["CanaryTally"];
            } | null;
        };
        /** FleetBudget */
        readonly FleetBudget: {
            readonly limit: {
                readonly tokens?: number;
                readonly usd?: number;
                readonly perMs?: number;
            } | null;
            readonly used: components["schemas"]["FleetSpend"];
            readonly total: components["schemas"]["FleetSpend"];
            readonly reserved?: components["schemas"]["FleetSpend"];
            /**
             * @description Present when the cost is, or includes, an estimate
             * @constant
             */
            readonly isEstimate?: true;
            readonly exhausted: boolean;
            readonly resumesAt: number | null;
        };
        /** FleetConnector */
        readonly FleetConnector: {
            readonly name: string;
            /** @enum {string} */
            readonly role: "source" | "sink";
            readonly topic: string;
            /** @description The records that it has yet to pass, or null if unknown */
            readonly lag: number | null;
            readonly failing: boolean;
            readonly cause: string | null;
            /** @description How long it has had a lag without moving a record */
            readonly stalledSeconds: number;
        };
        /** FleetDetail */
        readonly FleetDetail: {
            readonly name: string;
            /** @enum {string} */
            readonly kind: "fleet" | "flow" | "cluster";
            /** @enum {string} */
            readonly state: "running" | "stopped" | "frozen" | "reducing" | "halted" | "partly halted";
            readonly queued: number;
            readonly running: number;
            /** @description For a timer, a signal or a call */
            readonly waiting: number;
            readonly approval: number;
            /** @description Messages that ever completed, including pruned and erased ones */
            readonly completed: number;
            /** @description The messages that the list with `state=failed` has now */
            readonly failed: number;
            /** @description Messages that ever became dead letters, including those that were retried */
            readonly everFailed: number;
            readonly budget: components["schemas"]["FleetBudget"] | null;
            readonly readAt: number;
            readonly inputs: readonly string[];
            readonly outputs: readonly string[];
            readonly agents: readonly components["schemas"]["FleetAgent"][];
            /** @description The sources and sinks, while the fleet runs them */
            readonly connectors: readonly components["schemas"]["FleetConnector"][];
            /** @description The first ten schedules and their total, while the fleet runs and has any */
            readonly schedules?: {
                readonly total: number;
                readonly items: readonly components["schemas"]["FleetSchedule"][];
            };
            readonly storeBytes: number | null;
            readonly nodes: readonly {
                readonly name: string;
                /** @enum {string} */
                readonly state: "up" | "draining" | "dead";
                readonly machine: string;
                readonly labels: readonly string[];
                readonly startedAt: number;
            }[];
            readonly partitions: readonly {
                readonly name: string;
                readonly node: string | null;
                readonly open: number | null;
                readonly deadLetters: number | null;
            }[];
            /** @description What is missing from this answer, in sentences */
            readonly notes: readonly string[];
        };
        /** FleetList */
        readonly FleetList: {
            readonly items: readonly components["schemas"]["FleetRow"][];
            readonly next: string | null;
            /** @description What is missing from this answer, in sentences */
            readonly notes: readonly string[];
        };
        /** FleetRow */
        readonly FleetRow: {
            readonly name: string;
            /** @enum {string} */
            readonly kind: "fleet" | "flow" | "cluster";
            /** @enum {string} */
            readonly state: "running" | "stopped" | "frozen" | "reducing" | "halted" | "partly halted";
            readonly queued: number;
            readonly running: number;
            /** @description For a timer, a signal or a call */
            readonly waiting: number;
            readonly approval: number;
            /** @description Messages that ever completed, including pruned and erased ones */
            readonly completed: number;
            /** @description The messages that the list with `state=failed` has now */
            readonly failed: number;
            /** @description Messages that ever became dead letters, including those that were retried */
            readonly everFailed: number;
            readonly budget: components["schemas"]["FleetBudget"] | null;
        };
        /** FleetSchedule */
        readonly FleetSchedule: {
            readonly name: string;
            readonly user?: string;
            readonly cron: string;
            readonly timeZone: string;
            /** @enum {string} */
            readonly catchUp: "latest" | "all" | "none";
            /** @constant */
            readonly overlap?: "skip";
            readonly type: string;
            readonly paused: boolean;
            readonly nextAt: number | null;
            /** @description Whether the fleet's code defines it, so that it cannot be deleted */
            readonly defined: boolean;
        };
        /** FleetSeries */
        readonly FleetSeries: {
            readonly intervalMs: number;
            readonly points: readonly components["schemas"]["SeriesPoint"][];
            readonly total: components["schemas"]["SeriesPoint"];
            /** @description What is missing from this answer, in sentences */
            readonly notes: readonly string[];
        };
        /** FleetSpend */
        readonly FleetSpend: {
            readonly tokens: number;
            readonly usd: number;
        };
        /** FleetTask */
        readonly FleetTask: {
            readonly title: string;
            readonly text: string;
            /** @description working, needs-input, held, landed or not-done */
            readonly state: string;
            /** @description The question, why the task is not done, or the agent's last message */
            readonly message: string;
            /** @description What shows that the finished work is complete */
            readonly completion: string;
            /** @description The same as people read it, starting with the label */
            readonly standing: string;
            /** @description What was measured about the held change, or else about the finished work */
            readonly evidence: readonly string[];
            /** @description Both sides of a reviewer's objection that a failing test shows. Empty if there is none */
            readonly objection: readonly {
                readonly heading: string;
                readonly text: string;
            }[];
            readonly label: ("confirmed" | "verified" | "unverified") | null;
            /** @description The gaps in its evidence, such as code that no test checks */
            readonly unchecked: readonly string[];
            readonly place: components["schemas"]["TaskPlace"] | null;
            readonly needsReview: readonly components["schemas"]["ReviewReason"][];
            readonly change: string | null;
            readonly branch: string | null;
            /** @description In millionths of a USD */
            readonly cost: number;
            readonly messages: readonly {
                readonly by: string;
                readonly text: string;
            }[];
            readonly correlation: string | null;
            readonly local: {
                readonly run: string;
                readonly task: string;
            } | null;
            readonly ticket: components["schemas"]["TicketLink"] | null;
            readonly pullRequest: string | null;
        };
        /** FleetTaskName */
        readonly FleetTaskName: {
            readonly fleet: string;
            readonly agent: string;
            readonly task: string;
        };
        readonly ForgetUserRequest: {
            readonly user: string;
            /** @description Also erase the common memories that their messages wrote. Default: false */
            readonly common?: boolean;
        };
        readonly ForgetUserResponse: {
            readonly messages: number;
            readonly records: number;
            readonly journaled: number;
            readonly entries: number;
            readonly memories: number;
            /** @description The names of their schedules, which are deleted */
            readonly schedules: readonly string[];
            /** @description The ids of the common memories that their messages wrote, and that remain */
            readonly commonMemories: readonly string[];
            /** @description The other fleets that their messages called, with the same counts */
            readonly called?: readonly unknown[];
            /** @description What was not reached, and why. Empty if the result is complete */
            readonly unreached: readonly string[];
            /** @description What no erasure reaches, such as earlier backups */
            readonly outOfReach: readonly string[];
        };
        /** GatherAnswer */
        readonly GatherAnswer: {
            readonly member: string;
            readonly node: string | null;
            readonly latencyMs: number;
            /** @constant */
            readonly ok: true;
            readonly value: unknown;
            readonly hedged: boolean;
        };
        readonly GatherRequest: {
            /** @description A type such as shop.event.ticket.v1, or the name in it */
            readonly contract: string;
            readonly data: unknown;
            readonly members?: readonly string[];
            readonly labels?: {
                readonly [key: string]: string;
            };
            /** @enum {unknown} */
            readonly priority?: 0 | 1 | 2 | 3;
            readonly timeoutMs?: number;
            readonly quorum?: number | {
                readonly count: number;
            };
        };
        readonly GatherResponse: {
            readonly id: string;
            readonly reached: boolean;
            readonly reason: string;
            readonly invited: number;
            readonly needed: number;
            readonly hedges: number;
            readonly durationMs: number;
            readonly answers: readonly components["schemas"]["GatherAnswer"][];
            readonly agreed: readonly components["schemas"]["GatherAnswer"][];
            readonly failures: readonly {
                readonly member: string;
                readonly node: string | null;
                readonly latencyMs: number;
                /** @constant */
                readonly ok: false;
                readonly error: string;
            }[];
            readonly unanswered: readonly string[];
            /** @description The enrolled members that were not connected */
            readonly away?: readonly string[];
        };
        readonly GetDeadLetterResponse: {
            /** @description A ledger name such as `host/flow/support`, or the number of a run */
            readonly host: string;
            readonly key: string;
            readonly fleet: string | null;
            /** @description The id of the input that led to it */
            readonly correlation: string | null;
            readonly type: string;
            readonly source: string;
            readonly audience: string;
            readonly reason: string;
            readonly detail: string;
            readonly at: string;
            readonly attempts: number;
            /** @description A retry continues at the failed step, and repeats nothing that has finished */
            readonly resumes: boolean;
            /** @description Set if a plain retry is refused. A retry with this value as `from` runs the failed step again */
            readonly needsFrom?: string;
            /** @description It will be retried when its host is next opened */
            readonly retryPending: boolean;
            /** @description The last 16 attempts */
            readonly history: readonly {
                readonly at: string;
                readonly reason: string;
                readonly detail: string;
            }[];
            readonly error?: components["schemas"]["ThrownError"];
            /** @description What a retry with this query would do, for a message of a fleet or flow */
            readonly retry?: {
                /** @description The finished steps and calls that keep their results */
                readonly keeps: readonly string[];
                /** @description Those that run again; null if all do, because none were kept */
                readonly repeats: readonly string[] | null;
                readonly summary: string;
            };
            /** @description Absent for a timer, and for a message that was too large to keep */
            readonly data?: unknown;
        };
        readonly GetLedgerEntryResponse: {
            readonly index: number;
            readonly kind: string;
            readonly at: number;
            readonly cause: string | null;
            /** @description Ends with … after 300 characters */
            readonly summary: string;
            /** @description Null if it is erased or encrypted */
            readonly body: unknown;
            /** @description The document of skein verify --proof; null for a store from before proofs */
            readonly proof: ({
                readonly size: number;
                readonly checkpoint: string | null;
            } & {
                readonly [key: string]: unknown;
            }) | null;
        };
        readonly GetMeResponse: {
            /** @description As the ledger records it */
            readonly name: string;
            readonly roles: readonly ("viewer" | "operator" | "approver")[];
            /** @enum {string} */
            readonly how: "token" | "oidc";
            /** @description End of the session, in epoch milliseconds */
            readonly expiresAt: number | null;
        };
        readonly GetMeshHealthResponse: {
            readonly mode: string;
            readonly members: number;
            readonly active: number;
            /** @enum {string} */
            readonly breaker: "closed" | "open" | "half-open";
            readonly sectors: readonly {
                readonly name: string;
                readonly reachable: boolean;
                readonly members: number;
                readonly active: number;
                readonly quarantined: number;
                readonly lost: number;
                readonly clusters: number;
                /** @enum {string} */
                readonly breaker: "closed" | "open" | "half-open";
                readonly trippedClusters: readonly string[];
                readonly clusterSummaries?: readonly {
                    readonly name: string;
                    readonly members: number;
                    readonly active: number;
                    readonly medianImpedanceMs: number;
                    readonly p95ImpedanceMs: number;
                    readonly slowest: string;
                    readonly lead: string | null;
                    /** @enum {string} */
                    readonly breaker: "closed" | "open" | "half-open";
                }[];
                readonly absent?: readonly string[];
                readonly duplicates?: readonly string[];
                readonly storeError?: string;
            }[];
            /** @description The enrolled members that were not connected */
            readonly away?: readonly string[];
            readonly current?: readonly components["schemas"]["CurrentValue"][];
            readonly conflicts: readonly components["schemas"]["MemberConflict"][];
        };
        readonly GetResultResponse: {
            /** @description The message's own id after a send, and otherwise the id in the path */
            readonly id: string;
            /** @enum {string} */
            readonly state: "pending" | "completed" | "failed" | "cancelled";
            readonly result?: unknown;
            readonly error?: {
                readonly message: string;
                readonly reason: string | null;
            };
        };
        readonly GetTaskGraphResponse: {
            readonly items: readonly {
                readonly id: string;
                /** @description Left out above 240 tasks */
                readonly title?: string;
                readonly state: string;
                /** @constant */
                readonly isDismissed?: true;
                /** @description Positions in `items` */
                readonly needs: readonly number[];
            }[];
        };
        /**
         * GroupedCounts
         * @description The numbers of tasks, with a task and its follow-ups counted once
         */
        readonly GroupedCounts: {
            readonly tasks: number;
            readonly landed: number;
            readonly onRunBranch: number;
            readonly onUserBranch: number;
        };
        /** Halt */
        readonly Halt: {
            readonly id: string;
            /** @description The cluster and the state directory each number their own halts */
            readonly cluster: boolean;
            readonly scope: string;
            /** @enum {string} */
            readonly level: "KILLED" | "HALTED" | "REDUCING" | "FROZEN";
            readonly by: string;
            readonly reason: string;
            readonly at: string | null;
            readonly confirmed: readonly string[];
            /** @description False if it is permanent, or must be lifted on another machine */
            readonly resumable: boolean;
            /** @description The command that lifts it; may be empty */
            readonly next: string;
        };
        /** HaltPlan */
        readonly HaltPlan: {
            /** @description Whether the order goes to every node of the cluster */
            readonly cluster: boolean;
            /** @description The hosts and supervisors that work in the scope, or in a cluster all nodes */
            readonly participants: readonly {
                readonly name: string;
                readonly live: boolean;
            }[];
            /** @description The fleets, agents and runs that could be halted */
            readonly scopes: readonly string[];
            /** @description How many operators must confirm a resume */
            readonly resumeNeeds: number;
            readonly roles: readonly string[];
            /** @description Whether the server's key counts as one of them */
            readonly serverCanResume: boolean;
        };
        /** HaltReport */
        readonly HaltReport: {
            readonly id: string;
            readonly cluster: boolean;
            readonly scope: string;
            /** @enum {string} */
            readonly level: "KILLED" | "HALTED" | "REDUCING" | "FROZEN";
            readonly by: string;
            /** @description Whether all have acknowledged and nothing is left running */
            readonly everybody: boolean;
            readonly answers: readonly {
                readonly name: string;
                /** @enum {string} */
                readonly state: "acknowledged" | "silent";
                readonly stopped: readonly string[];
                readonly left: readonly string[];
                readonly detail: string;
            }[];
            /** @description What the halt did not reach */
            readonly warnings: readonly string[];
        };
        readonly HaltRequest: {
            /** @description `global`, `host/flow/FLEET`, `agent/FLEET:AGENT`, `run/7`, or another halt scope. Default: "global" */
            readonly scope?: string;
            /**
             * @description Default: "HALTED"
             * @enum {string}
             */
            readonly level?: "FROZEN" | "REDUCING" | "HALTED";
            readonly reason?: string;
        };
        /** HaltedRun */
        readonly HaltedRun: {
            readonly run: string;
            /** @description Of its first task */
            readonly title: string;
            /** @description Pass it to resume the run */
            readonly session: number;
            readonly unfinished: number;
            /** @description In millionths of a USD */
            readonly cost: {
                readonly spent: number;
                readonly limit: number | null;
            };
            readonly obstacle: string | null;
        };
        /** HaltedRuns */
        readonly HaltedRuns: {
            readonly runs: readonly components["schemas"]["HaltedRun"][];
        };
        readonly HealMembersRequest: {
            /** @description Names of members, agents, clusters or sectors */
            readonly members?: readonly string[];
        };
        /** @description The members whose state has changed */
        readonly HealMembersResponse: {
            readonly members: readonly string[];
        };
        /** HeldChange */
        readonly HeldChange: {
            /** @description Present for a task of a fleet's coding agent. Then `agent` and `task` name it, and `run` may be on another machine */
            readonly fleet?: string;
            readonly run: string;
            readonly task: string;
            readonly title: string;
            readonly agent: string;
            readonly attempt: number;
            /** @description The commit that an approval or a rejection must name */
            readonly change: string;
            readonly reasons: readonly components["schemas"]["ReviewReason"][];
            readonly label: ("confirmed" | "verified" | "unverified") | null;
            /** @description The gaps in its evidence, such as code that no test checks */
            readonly unchecked: readonly string[];
            readonly filesTotal: number;
            readonly since: string;
        };
        /** Image */
        readonly Image: {
            readonly url: string | null;
            readonly omitted: string | null;
        };
        /** ImagePair */
        readonly ImagePair: {
            readonly before: components["schemas"]["Image"] | null;
            readonly after: components["schemas"]["Image"] | null;
        };
        /** Inbox */
        readonly Inbox: {
            readonly items: readonly components["schemas"]["InboxItem"][];
            readonly next: string | null;
            /** @description Of all kinds */
            readonly total: number;
            readonly counts: {
                readonly unreadable: number;
                readonly alert: number;
                readonly halt: number;
                readonly approval: number;
                readonly request: number;
                readonly question: number;
                readonly change: number;
                readonly failed: number;
                readonly "dead-letter": number;
                readonly ready: number;
                readonly conflict: number;
            };
        };
        /** InboxItem */
        readonly InboxItem: {
            /** @constant */
            readonly kind: "unreadable";
            /** @description Unique within its kind */
            readonly id: string;
            readonly since: string | null;
            readonly item: {
                readonly detail: string;
            };
        } | {
            /** @constant */
            readonly kind: "alert";
            /** @description Unique within its kind */
            readonly id: string;
            readonly since: string | null;
            readonly item: components["schemas"]["Alert"];
        } | {
            /** @constant */
            readonly kind: "halt";
            /** @description Unique within its kind */
            readonly id: string;
            readonly since: string | null;
            readonly item: components["schemas"]["Halt"];
        } | {
            /** @constant */
            readonly kind: "approval";
            /** @description Unique within its kind */
            readonly id: string;
            readonly since: string | null;
            readonly item: components["schemas"]["Approval"];
        } | {
            /** @constant */
            readonly kind: "request";
            /** @description Unique within its kind */
            readonly id: string;
            readonly since: string | null;
            readonly item: components["schemas"]["MemberQuestion"];
        } | {
            /** @constant */
            readonly kind: "question";
            /** @description Unique within its kind */
            readonly id: string;
            readonly since: string | null;
            readonly item: components["schemas"]["Question"];
        } | {
            /** @constant */
            readonly kind: "change";
            /** @description Unique within its kind */
            readonly id: string;
            readonly since: string | null;
            readonly item: components["schemas"]["HeldChange"];
        } | {
            /** @constant */
            readonly kind: "failed";
            /** @description Unique within its kind */
            readonly id: string;
            readonly since: string | null;
            readonly item: components["schemas"]["WaitingTask"];
        } | {
            /** @constant */
            readonly kind: "ready";
            /** @description Unique within its kind */
            readonly id: string;
            readonly since: string | null;
            readonly item: components["schemas"]["WaitingTask"];
        } | {
            /** @constant */
            readonly kind: "dead-letter";
            /** @description Unique within its kind */
            readonly id: string;
            readonly since: string | null;
            readonly item: {
                /** @description A ledger name such as `host/flow/support`, or the number of a run */
                readonly host: string;
                readonly key: string;
                readonly fleet: string | null;
                /** @description The id of the input that led to it */
                readonly correlation: string | null;
                readonly type: string;
                readonly source: string;
                readonly audience: string;
                readonly reason: string;
                readonly detail: string;
                readonly at: string;
                readonly attempts: number;
                /** @description A retry continues at the failed step, and repeats nothing that has finished */
                readonly resumes: boolean;
                /** @description Set if a plain retry is refused. A retry with this value as `from` runs the failed step again */
                readonly needsFrom?: string;
                /** @description It will be retried when its host is next opened */
                readonly retryPending: boolean;
            };
        } | {
            /** @constant */
            readonly kind: "conflict";
            /** @description Unique within its kind */
            readonly id: string;
            readonly since: string | null;
            readonly item: components["schemas"]["MemoryConflict"];
        };
        readonly LandRunRequest: {
            readonly plan: string;
            /** @description Only this task, with its follow-ups and the tasks that it needs */
            readonly task?: string;
        };
        /** LandedRun */
        readonly LandedRun: {
            readonly branch: string;
            readonly how: string;
            readonly from: string;
            readonly to: string;
            readonly tasks: readonly string[];
            readonly leftOut: readonly components["schemas"]["LeftOutTask"][];
            readonly notes: readonly string[];
            readonly verdicts: readonly components["schemas"]["CheckVerdict"][];
        };
        /** LandingPlan */
        readonly LandingPlan: {
            readonly branch: string;
            readonly how: string;
            readonly from: string;
            readonly to: string;
            readonly tasks: readonly string[];
            readonly leftOut: readonly components["schemas"]["LeftOutTask"][];
            readonly notes: readonly string[];
            readonly plan: string | null;
            readonly unfinished: number;
            /** @description Set if landing this plan may start an agent. It has the first known conflict */
            readonly conflicts?: readonly string[];
            /** @description The evidence for each of `tasks` */
            readonly changes: readonly {
                readonly task: string;
                readonly follows?: string;
                readonly title: string;
                readonly label: ("confirmed" | "verified" | "unverified") | null;
                /** @description The gaps in its evidence, such as code that no test checks */
                readonly unchecked: readonly string[];
                readonly place: components["schemas"]["TaskPlace"] | null;
            }[];
        };
        /** Ledger */
        readonly Ledger: {
            /** @description A name such as run/12 or host/flow/shop */
            readonly name: string;
            readonly cluster: boolean;
            readonly entries: number | null;
            readonly problem: string | null;
        };
        /** LedgerEntry */
        readonly LedgerEntry: {
            readonly index: number;
            readonly kind: string;
            readonly at: number;
            readonly cause: string | null;
            /** @description Ends with … after 300 characters */
            readonly summary: string;
        };
        /** LeftOutTask */
        readonly LeftOutTask: {
            readonly task: string;
            readonly title: string;
            /** @enum {string} */
            readonly reason: "dismissed" | "correction-pending" | "not-corrected" | "needs-left-out" | "unfinished";
            /** @description The reason in words */
            readonly detail: string;
        };
        /** LineComment */
        readonly LineComment: {
            readonly path: string;
            readonly line: number;
            /**
             * @description The version that `line` counts in. Default: after
             * @enum {string}
             */
            readonly side?: "before" | "after";
            /** @description The text of the line, by which the agent finds it if it has moved */
            readonly quote?: string;
            readonly text: string;
        };
        readonly ListApprovalsResponse: {
            readonly items: readonly components["schemas"]["Approval"][];
            readonly next: string | null;
            /** @description The sources that could not be read, and why */
            readonly unreadable: readonly string[];
        };
        readonly ListCodingAgentsResponse: {
            readonly items: readonly components["schemas"]["CodingAgent"][];
            readonly unreadable: readonly string[];
        };
        readonly ListContractsResponse: {
            readonly items: readonly {
                readonly type: string;
                readonly name: string;
                readonly roles: readonly ("input" | "offer" | "action" | "output")[];
                readonly schema: unknown;
                /** @description Null if the contract declares no result */
                readonly resultSchema: unknown;
            }[];
            readonly next: string | null;
        };
        readonly ListConversationsResponse: {
            readonly items: readonly components["schemas"]["ConversationSummary"][];
            readonly next: string | null;
            /** @description What is missing from this answer, in sentences */
            readonly notes: readonly string[];
        };
        readonly ListDeadLettersResponse: {
            readonly items: readonly {
                /** @description A ledger name such as `host/flow/support`, or the number of a run */
                readonly host: string;
                readonly key: string;
                readonly fleet: string | null;
                /** @description The id of the input that led to it */
                readonly correlation: string | null;
                readonly type: string;
                readonly source: string;
                readonly audience: string;
                readonly reason: string;
                readonly detail: string;
                readonly at: string;
                readonly attempts: number;
                /** @description A retry continues at the failed step, and repeats nothing that has finished */
                readonly resumes: boolean;
                /** @description Set if a plain retry is refused. A retry with this value as `from` runs the failed step again */
                readonly needsFrom?: string;
                /** @description It will be retried when its host is next opened */
                readonly retryPending: boolean;
            }[];
            readonly next: string | null;
            /** @description How many invalid records were ever dropped to make space for newer ones, if any */
            readonly droppedInvalid?: number;
            /** @description The sources that could not be read, and why */
            readonly unreadable: readonly string[];
        };
        readonly ListHaltsResponse: {
            readonly items: readonly components["schemas"]["Halt"][];
            readonly next: string | null;
            readonly total: number;
            /** @description The sources that could not be read, and why */
            readonly unreadable: readonly string[];
        };
        readonly ListHeldChangesResponse: {
            readonly items: readonly components["schemas"]["HeldChange"][];
            readonly next: string | null;
        };
        readonly ListLedgersResponse: {
            readonly items: readonly components["schemas"]["Ledger"][];
            readonly next: string | null;
        };
        readonly ListMembersResponse: {
            readonly items: readonly components["schemas"]["Member"][];
            readonly next: string | null;
        };
        readonly ListMemoriesResponse: {
            readonly items: readonly components["schemas"]["Memory"][];
            readonly next: string | null;
        };
        readonly ListMemoryConflictsResponse: {
            readonly items: readonly components["schemas"]["MemoryConflict"][];
            readonly next: string | null;
            /** @description The sources that could not be read, and why */
            readonly unreadable: readonly string[];
        };
        readonly ListPolicyDecisionsResponse: {
            readonly items: readonly components["schemas"]["PolicyDecision"][];
            readonly next: string | null;
            /** @description The entries that were searched. A page may be empty and still have a `next` */
            readonly scanned: number;
        };
        readonly ListQuestionsResponse: {
            readonly items: readonly components["schemas"]["MemberQuestion"][];
            readonly next: string | null;
            /** @description The sources that could not be read, and why */
            readonly unreadable: readonly string[];
        };
        readonly ListRunsResponse: {
            readonly items: readonly components["schemas"]["RunRow"][];
            readonly next: string | null;
        };
        readonly ListSchedulesResponse: {
            readonly items: readonly components["schemas"]["FleetSchedule"][];
            readonly next: string | null;
            readonly total: number;
            /** @description What is missing from this answer, in sentences */
            readonly notes: readonly string[];
        };
        readonly ListTasksResponse: {
            readonly items: readonly components["schemas"]["TaskRow"][];
            readonly next: string | null;
            readonly total: number;
        };
        readonly ListTurnsResponse: {
            readonly items: readonly components["schemas"]["ConversationTurn"][];
            readonly next: string | null;
            /** @description What is missing from this answer, in sentences */
            readonly notes: readonly string[];
        };
        readonly ListUserMemoriesResponse: {
            readonly items: readonly components["schemas"]["UserMemory"][];
            readonly next: string | null;
            /** @description What is missing from this answer, in sentences */
            readonly notes: readonly string[];
        };
        readonly ListUsersResponse: {
            readonly items: readonly components["schemas"]["EndUser"][];
            readonly next: string | null;
            /** @description What is missing from this answer, in sentences */
            readonly notes: readonly string[];
        };
        /** LiveDiff */
        readonly LiveDiff: {
            readonly files: readonly {
                readonly path: string;
                /** @description added, modified or deleted */
                readonly status: string;
                readonly hunks: readonly components["schemas"]["DiffHunk"][];
                readonly omitted: string | null;
            }[];
            /** @description The number of further changed files */
            readonly more: number;
            readonly note: string | null;
        };
        /** Member */
        readonly Member: {
            readonly name: string;
            /** @enum {string} */
            readonly kind: "agent" | "joined" | "person";
            readonly node: string | null;
            /** @enum {string} */
            readonly state: "up" | "quarantined";
            readonly key?: string;
            readonly reason?: string;
            readonly sector?: string;
            readonly cluster?: string;
            /** @enum {string} */
            readonly role?: "lead" | "member";
            /** @enum {string} */
            readonly breaker?: "closed" | "open" | "half-open";
            readonly labels: {
                readonly [key: string]: string;
            };
            readonly actions: readonly string[];
            readonly offers: readonly string[];
            readonly idempotent: boolean;
            readonly impedanceMs: number | null;
            readonly class: string | null;
            readonly clockOffsetMs: number | null;
            readonly clockBoundMs: number | null;
            readonly roundTripMs?: number;
            /** @description Where a function member is called */
            readonly url?: string;
        };
        /** MemberConflict */
        readonly MemberConflict: {
            readonly member: string;
            readonly sector: string;
            readonly type: string;
            readonly detail: string;
            readonly operation: string;
            readonly at: number;
            readonly priority: number;
            readonly action?: string;
            /** @enum {string} */
            readonly heldBy?: "operator" | "peers";
            readonly escalatedAt?: number;
        };
        /** MemberFailure */
        readonly MemberFailure: {
            readonly member: string;
            readonly node: string | null;
            readonly error: string;
        };
        /** MemberQuestion */
        readonly MemberQuestion: {
            readonly fleet: string;
            readonly member: string;
            /** @description The id of its message */
            readonly id: string;
            readonly type: string;
            /** @description The title or description of the contract's schema */
            readonly title?: string;
            /** @description A list leaves out the data of a large message */
            readonly data?: unknown;
            /** @description The JSON Schema of the answer */
            readonly schema?: unknown;
            /** @enum {string} */
            readonly role: "operator" | "approver";
            /** @description The only holders of the role who may answer */
            readonly people?: readonly string[];
            /** @description The end user of the message */
            readonly user?: string;
            readonly correlation: string;
            readonly askedAt: string;
            /** @description When it expires. Its caller may withdraw it earlier */
            readonly until: string | null;
        };
        /** Memory */
        readonly Memory: {
            readonly name: string | null;
            readonly ledger: string | null;
            readonly open: boolean;
            readonly encrypted: boolean;
            /** @description Changes with its content. Null if it cannot be read */
            readonly version: string | null;
        };
        /** MemoryConflict */
        readonly MemoryConflict: {
            /** @description The name of the memory's ledger */
            readonly memory: string;
            readonly id: string;
            readonly scope: string;
            readonly kind: string;
            readonly about: string;
            readonly question: string | null;
            /** @description Newest first */
            readonly sides: readonly {
                readonly id: string;
                readonly author: string;
                readonly text: string;
                /** @description 0 to 1000 */
                readonly confidence: number;
                readonly at: string;
                readonly local: boolean;
            }[];
        };
        /** MemoryHit */
        readonly MemoryHit: {
            readonly id: string;
            readonly text: string;
            readonly scope: string;
            /** @description The end user whose memory it is */
            readonly user?: string;
            readonly type: string;
            readonly author: string;
            /** @description Whose statement the author adopted */
            readonly from?: string;
            /** @description How it is known, such as observed */
            readonly status: string;
            /** @description 0 to 1000, weighted by trust */
            readonly confidence: number;
            readonly at: number;
            readonly contested: boolean;
            /** @description Why it matched */
            readonly why: string;
            readonly tags: readonly string[];
            readonly changedAt: number;
            /** @description The concurrent versions, while it is contested */
            readonly versions: readonly string[];
            /** @description The ids of the memories that it follows from */
            readonly sources: readonly string[];
            readonly origin: string | null;
            readonly importedAuthor: string | null;
        };
        /** MessageList */
        readonly MessageList: {
            readonly items: readonly components["schemas"]["MessageRow"][];
            readonly next: string | null;
            /** @description What is missing from this answer, in sentences */
            readonly notes: readonly string[];
        };
        /** MessageRow */
        readonly MessageRow: {
            /** @description Null only for a dead letter of a run or another host */
            readonly fleet: string | null;
            readonly id: string;
            readonly agent: string;
            readonly type: string;
            /** @enum {string} */
            readonly state: "queued" | "running" | "waiting" | "approval" | "completed" | "failed" | "cancelled";
            /** @description When it finished, or else when it reached the agent, in milliseconds since the epoch */
            readonly at: number;
            /** @description The id of the input that caused it, or its own */
            readonly correlation: string;
            /** @description The id that its sender chose */
            readonly name: string | null;
            /** @description The ordering key */
            readonly key: string | null;
            /** @description Of an input. One that a cluster has moved to another partition has it only if the filter names it */
            readonly idempotencyKey: string | null;
            /** @description The end user */
            readonly user: string | null;
            readonly attributes: {
                readonly [key: string]: string | number | boolean;
            };
            /** @description One line of its data, if the request asks for it. Null if the data could not be read */
            readonly preview?: string | null;
            /** @description The last error */
            readonly error: string | null;
            /** @description Of a failed message */
            readonly errorClass: string | null;
            /** @description The step that failed */
            readonly step: string | null;
            /** @description Null once it is retried or dropped */
            readonly deadLetter: components["schemas"]["DeadLetterAddress"] | null;
        };
        /** MessageTimeline */
        readonly MessageTimeline: {
            readonly correlation: string;
            readonly type: string | null;
            readonly idempotencyKey: string | null;
            readonly traceId: string | null;
            /** @enum {string} */
            readonly state: "queued" | "running" | "waiting" | "approval" | "completed" | "failed" | "cancelled";
            /** @description Its ordering key */
            readonly key: string | null;
            readonly user: string | null;
            readonly attributes: {
                readonly [key: string]: string | number | boolean;
            };
            /** @description The last value of `ctx.setStatus`, or null */
            readonly status: unknown;
            readonly cost: components["schemas"]["TimelineCost"];
            readonly waits: readonly components["schemas"]["TimelineWait"][];
            /** @description The signals that its handlers wait for */
            readonly awaited: readonly string[];
            readonly deadLetters: readonly {
                readonly ledger: string;
                readonly key: string;
                readonly agent: string;
                readonly type: string;
                readonly detail: string;
                readonly resumes: boolean;
                /** @description What failed, which may be a step of a callee */
                readonly event: components["schemas"]["TimelineEvent"] | null;
                /** @description Its caller is a dead letter too, whose retry continues both */
                readonly callee: boolean;
            }[];
            readonly items: readonly components["schemas"]["TimelineEvent"][];
            readonly next: string | null;
            /** @description What is missing from this answer, in sentences */
            readonly notes: readonly string[];
        };
        /** ModelConversation */
        readonly ModelConversation: {
            readonly model: string;
            readonly streaming: boolean;
            /** @description The number of messages that the model got before these */
            readonly earlier: number;
            readonly messages: readonly {
                /** @enum {string} */
                readonly role: "system" | "user" | "assistant" | "tool";
                readonly parts: readonly components["schemas"]["ModelPart"][];
                readonly cost?: components["schemas"]["TimelineCost"];
            }[];
            /** @description What is missing from this answer, in sentences */
            readonly notes: readonly string[];
        };
        /** ModelPart */
        readonly ModelPart: {
            /** @enum {string} */
            readonly type: "text" | "reasoning" | "omitted";
            readonly text: string;
        } | {
            /** @enum {string} */
            readonly type: "tool-call" | "tool-result";
            readonly name: string;
            readonly value: unknown;
        };
        /**
         * NextStep
         * @description What to do next, for a client that has buttons instead of commands.
         */
        readonly NextStep: {
            /** @enum {string} */
            readonly action: "list-runs" | "start-run" | "show-run" | "resume-run" | "review" | "reply" | "land" | "lift-halt" | "show-dead-letters" | "try-again" | "raise-limit" | "sign-in" | "correct-input";
            readonly run?: string;
            readonly task?: string;
        };
        readonly PauseScheduleRequest: {
            readonly name: string;
            /** @description The end user whose schedule it is. Default: the fleet's own */
            readonly user?: string;
        };
        readonly PauseScheduleResponse: {
            /** @description As it is now. Null after a deletion */
            readonly schedule: components["schemas"]["FleetSchedule"] | null;
        };
        /** Picture */
        readonly Picture: {
            readonly check: string;
            readonly path: string;
            /** @enum {string} */
            readonly takenBy: "tests" | "reproduction";
            /** @description Whether the new tests took the earlier picture, on the code without the change */
            readonly isFromNewTests: boolean;
        };
        /** Pictures */
        readonly Pictures: {
            readonly items: readonly components["schemas"]["Picture"][];
            readonly unchanged: number;
            /** @description The first of `leftOutTotal` */
            readonly leftOut: readonly {
                readonly path: string;
                readonly why: string;
            }[];
            readonly leftOutTotal: number;
        };
        /** Policy */
        readonly Policy: {
            readonly active: string | null;
            readonly rules: readonly {
                readonly id: string;
                readonly text: string;
            }[];
            /** @description The guardrail packs */
            readonly packs: readonly unknown[];
            readonly reviewers: readonly string[];
            readonly history: readonly components["schemas"]["PolicyChange"][];
        };
        /** PolicyChange */
        readonly PolicyChange: {
            readonly at: number;
            readonly kind: string;
            readonly policy: string;
            readonly by: readonly string[];
        };
        /** PolicyDecision */
        readonly PolicyDecision: {
            readonly ledger: string;
            readonly index: number;
            readonly at: number;
            /** @enum {string} */
            readonly verdict: "allowed" | "denied" | "held";
            readonly action: string;
            readonly agent: string | null;
            readonly reason: string;
            /** @description Empty if no rule matched, or if the rules were not recorded */
            readonly rules: readonly string[];
        };
        readonly Problem: {
            readonly status: number;
            readonly title: string;
            /** @description What failed. The wording may change */
            readonly detail: string;
            /** @description A stable identifier of the kind of failure */
            readonly code: string;
            /** @description Further facts, such as each invalid field */
            readonly details: readonly string[];
            /** @description What to do next; may be empty */
            readonly next: string;
            readonly step?: components["schemas"]["NextStep"];
            /** @description Each invalid field as a JSON Pointer, with its problem in words that a form can show */
            readonly fields?: readonly components["schemas"]["FieldError"][];
        };
        /** PublishedTask */
        readonly PublishedTask: {
            readonly url: string;
        };
        readonly QuarantineMembersRequest: {
            /** @description Names of members, agents, clusters or sectors */
            readonly members: readonly string[];
        };
        /** @description The members whose state has changed */
        readonly QuarantineMembersResponse: {
            readonly members: readonly string[];
        };
        /** Question */
        readonly Question: {
            /** @description Present for a task of a fleet's coding agent. Then `agent` and `task` name it, and `run` may be on another machine */
            readonly fleet?: string;
            readonly run: string;
            readonly task: string;
            readonly title: string;
            readonly agent: string;
            readonly question: string;
            readonly since: string;
        };
        readonly RegisterFunctionRequest: {
            readonly name: string;
            readonly url: string;
        };
        /** @description The members whose state has changed */
        readonly RegisterFunctionResponse: {
            readonly members: readonly string[];
        };
        readonly RejectChangeRequest: {
            /** @description The commit that was reviewed. Fails if the task holds another */
            readonly change: string;
            /** @description A rejection needs one */
            readonly comment?: string;
        };
        readonly RejectChangeResponse: {
            readonly run: string;
            readonly task: components["schemas"]["TaskState"];
            readonly decision: string;
            readonly next: readonly string[];
        };
        readonly RejectMessageRequest: {
            /** @description Refuses the decision unless the message has this hash */
            readonly hash?: string;
            readonly comment: string;
            /** @description The end user and the model get the comment. Default: only staff do */
            readonly tellUser?: boolean;
        };
        readonly ResolveMemoryConflictRequest: {
            /** @description An index into `sides` */
            readonly side: number;
        } | {
            /** @enum {string} */
            readonly take: "local" | "remote" | "newest" | "highest-confidence" | "merge" | "both";
        } | {
            readonly text: string;
        };
        readonly ResolveMemoryConflictResponse: {
            /** @description The name of the memory's ledger */
            readonly memory: string;
            readonly conflict: string;
        };
        readonly ResumeHaltRequest: {
            readonly reason?: string;
            /** @description Needed only if two halts have this id */
            readonly cluster?: boolean;
        };
        readonly ResumeHaltResponse: {
            readonly id: string;
            readonly scope: string;
            /** @description False while other operators have yet to confirm */
            readonly over: boolean;
            readonly confirmed: readonly string[];
            readonly needs: number;
            /** @description When the first confirmation expires */
            readonly until: string | null;
            /** @description The ids of other halts that cover the scope */
            readonly still: readonly string[];
        };
        readonly ResumeRunRequest: {
            /** @description From `resume` of the run. Fails if the run has been continued since */
            readonly session: number;
            /** @description The budget of the whole run in millionths of a USD; at most `costMax` of `/run-options` */
            readonly costMax?: number;
        };
        readonly ResumeScheduleRequest: {
            readonly name: string;
            /** @description The end user whose schedule it is. Default: the fleet's own */
            readonly user?: string;
        };
        readonly ResumeScheduleResponse: {
            /** @description As it is now. Null after a deletion */
            readonly schedule: components["schemas"]["FleetSchedule"] | null;
        };
        /** ResumedRun */
        readonly ResumedRun: {
            readonly run: string;
            readonly session: number;
        };
        readonly RetryDeadLetterResponse: {
            /** @description A ledger name such as `host/flow/support`, or the number of a run */
            readonly host: string;
            readonly key: string;
            /**
             * @description `noted`: the host is stopped, and retries it when it opens
             * @enum {string}
             */
            readonly done: "handed-in" | "dropped" | "noted";
        };
        readonly RetryDeadLettersRequest: {
            readonly letters: readonly components["schemas"]["DeadLetterAddress"][];
        };
        /** ReviewReason */
        readonly ReviewReason: {
            readonly kind: string;
            readonly detail: string;
        };
        readonly ReviseMemoryRequest: {
            /** @description Selects this fleet's memory, also in a cluster */
            readonly fleet?: string;
            /** @description Selects a memory of the state directory. Default: the one without a name */
            readonly memory?: string;
            readonly text: string;
        };
        readonly RevokeKeysRequest: {
            /** @description Names, public keys, member tokens or their ids */
            readonly targets: readonly string[];
        };
        readonly RevokeKeysResponse: {
            readonly revoked: readonly {
                readonly key: string;
                readonly members: readonly string[];
                readonly revokedAt: number;
            }[];
        };
        /** Run */
        readonly Run: {
            readonly run: string;
            /** @description baseline, working, draining, stopped, finished, interrupted or unreadable */
            readonly phase: string;
            readonly reason: string;
            /** @description Where the run stands, in a sentence */
            readonly status: string;
            readonly branch: string;
            readonly startedAt: string;
            readonly endedAt: string | null;
            readonly agents: readonly string[];
            readonly tasks: number;
            readonly landed: number;
            /** @description The number of tasks in each state */
            readonly states: {
                readonly [key: string]: number;
            };
            /** @description In millionths of a USD */
            readonly cost: {
                readonly spent: number;
                /**
                 * @description Present when the cost is, or includes, an estimate
                 * @constant
                 */
                readonly isEstimate?: true;
                readonly unknownAttempts: number;
                readonly limit: number | null;
            };
            readonly tokens: {
                readonly used: number;
                readonly limit: number | null;
            };
            readonly landedOn: components["schemas"]["RunLanding"] | null;
            /** @description The number of finished tasks that are ready on the run's branch, and have neither reached the one that is checked out nor been dismissed */
            readonly onlyOnRunBranch: number;
            readonly grouped: components["schemas"]["GroupedCounts"];
            readonly columns: components["schemas"]["BoardCounts"];
            /** @description The URLs of those that `skein pr` has opened */
            readonly pullRequests: readonly string[];
            readonly baseline: readonly components["schemas"]["CheckVerdict"][];
            /** @description What its goals have found */
            readonly findings: readonly {
                readonly kind: string;
                readonly title: string;
                /** @description A command that shows it */
                readonly show: string;
            }[];
            /** @description Skipped tasks, measurements and warnings */
            readonly notes: readonly string[];
            readonly alerts: readonly string[];
            /** @description The commands that continue the run, in order */
            readonly next: readonly string[];
            /** @description `next`, with the action that each command stands for */
            readonly steps: readonly {
                /** @enum {string} */
                readonly action: "list-runs" | "start-run" | "show-run" | "resume-run" | "review" | "reply" | "land" | "lift-halt" | "show-dead-letters" | "try-again" | "raise-limit" | "sign-in" | "correct-input";
                readonly command: string;
            }[];
            readonly startedBy: string | null;
            /** @description Whether a halt refuses everything that would open, continue or deliver it */
            readonly isHalted: boolean;
            readonly resume: {
                readonly session: number;
                /** @description Whether it continues only with a higher cost limit */
                readonly needsCostMax: boolean;
                /** @description Then the lowest limit that pays for one attempt */
                readonly costMin?: number;
                /**
                 * @description A halt of the run or its agents must be lifted first
                 * @constant
                 */
                readonly isHalted?: true;
            } | null;
        };
        /** RunChoice */
        readonly RunChoice: {
            /** @description Plain text, whose first line is the title */
            readonly task?: string;
            /** @description Instead of `task`: a task file, relative to the top of the repository */
            readonly file?: string;
            /** @description Names from `/run-options` */
            readonly agents: readonly string[];
            readonly images?: readonly components["schemas"]["UploadedImage"][];
            /** @description The budget of the whole run in millionths of a USD; at most `costMax` of `/run-options` */
            readonly costMax?: number;
            /** @description Whether a separate attempt writes tests from each task. Default: what `skein.yaml` says */
            readonly reproduce?: boolean;
        };
        /**
         * RunLanding
         * @description The branch that is checked out, and how many of the finished tasks it has
         */
        readonly RunLanding: {
            readonly branch: string;
            readonly tasks: number;
        };
        /** RunOptions */
        readonly RunOptions: {
            readonly agents: readonly {
                readonly name: string;
                readonly description: string;
                /**
                 * @description Installed, but not in `skein.yaml`. Only for the local owner
                 * @constant
                 */
                readonly isPreset?: true;
            }[];
            /** @description The first 200, the likeliest first */
            readonly files: readonly string[];
            readonly filesTotal: number;
            /** @description In millionths of a USD */
            readonly costMax: number;
            readonly costDayMax: number | null;
            /** @description Whether a halt keeps every run from starting */
            readonly isHalted: boolean;
            /** @description Whether to suggest a reproduction: true unless `skein.yaml` switches it off */
            readonly reproduce: boolean;
        };
        /** RunPlan */
        readonly RunPlan: {
            /** @description Pass it to start the run */
            readonly plan: string;
            /** @description The commit that the run starts from */
            readonly commit: string;
            readonly tasks: readonly {
                readonly id: string;
                readonly title: string;
                readonly needs: readonly string[];
                readonly allow: readonly string[];
            }[];
            /** @description All that the run would execute */
            readonly commands: readonly {
                readonly what: string;
                readonly name: string;
                readonly command: string;
            }[];
            readonly costMax: number | null;
            /** @description The default limit counts only the costs that agents report or declare */
            readonly isDefaultLimit: boolean;
            /** @description Failed attempts after which a task is given up */
            readonly attemptsMax: number;
            /** @description Of all tasks, if every attempt succeeds or fails. Reviews, conflicts and replies add to them */
            readonly paidAttempts: {
                readonly least: number;
                readonly most: number;
            };
            readonly refusal: string | null;
            /** @description A separate attempt writes tests from each task */
            readonly reproduce: boolean;
            /** @description An agent reviews each change */
            readonly reviewer: boolean;
            /** @description Attempts that compete for each task */
            readonly candidates: number;
            readonly agentsAtOnce: number;
            readonly sandbox: string;
            readonly notes: readonly string[];
        };
        /** RunRow */
        readonly RunRow: {
            readonly run: string;
            /** @description baseline, working, draining, stopped, finished, interrupted or unreadable */
            readonly phase: string;
            readonly reason: string;
            /** @description Of its first task */
            readonly title: string;
            readonly startedAt: string | null;
            readonly tasks: number;
            readonly landed: number;
            readonly held: number;
            readonly landedOn: components["schemas"]["RunLanding"] | null;
            /** @description The number of finished tasks that are ready on the run's branch, and have neither reached the one that is checked out nor been dismissed */
            readonly onlyOnRunBranch: number;
            readonly grouped: components["schemas"]["GroupedCounts"];
            /** @description In millionths of a USD */
            readonly cost: number | "unknown";
            /**
             * @description Present when the cost is, or includes, an estimate
             * @constant
             */
            readonly isEstimate?: true;
        };
        /**
         * RunTaskReply
         * @description Needs `text`, `comments` or `images`
         */
        readonly RunTaskReply: {
            readonly text?: string;
            readonly comments?: readonly components["schemas"]["LineComment"][];
            /** @description A reply with the same id is taken only once */
            readonly id?: string;
            readonly images?: readonly components["schemas"]["UploadedImage"][];
        };
        readonly SearchLedgerResponse: {
            readonly items: readonly components["schemas"]["LedgerEntry"][];
            readonly next: string | null;
            /** @description The entries that were searched. A page may be empty and still have a `next` */
            readonly scanned: number;
        };
        readonly SearchMemoryResponse: {
            readonly items: readonly components["schemas"]["MemoryHit"][];
            readonly gaps: readonly string[];
            readonly scopes: readonly string[];
        };
        readonly SendCloudEventsResponse: {
            /** @description The id of the message of each event */
            readonly ids: readonly string[];
        };
        readonly SendMessageRequest: {
            /** @description A type such as shop.event.ticket.v1, or the name in it */
            readonly contract: string;
            readonly data: unknown;
            /** @description An id of your choice, in place of an idempotency key */
            readonly id?: string;
            /** @description The idempotency key if neither the request nor the contract has one. For retries */
            readonly defaultKey?: string;
            readonly attributes?: {
                readonly [key: string]: string | number | boolean | null;
            };
            readonly delayMs?: number;
            /** @description In place of `delayMs`: milliseconds since the epoch, or an RFC 3339 time */
            readonly at?: number | string;
            /** @description It becomes a dead letter unless it starts within these milliseconds */
            readonly ttl?: number;
            /** @description Queued messages with a higher one start first */
            readonly priority?: number;
        };
        readonly SendMessageResponse: {
            /** @description The message's own id after a send, and otherwise the id in the path */
            readonly id: string;
            /** @enum {string} */
            readonly state: "pending" | "completed" | "failed" | "cancelled";
            readonly result?: unknown;
            readonly error?: {
                readonly message: string;
                readonly reason: string | null;
            };
        };
        /** SeriesPoint */
        readonly SeriesPoint: {
            /** @description The start of the interval */
            readonly at: number;
            readonly completed: number;
            /** @description Messages that became dead letters */
            readonly failed: number;
            readonly failedAttempts: number;
            readonly tokens: number;
            readonly usd: number;
            readonly p50Ms: number | null;
            readonly p95Ms: number | null;
        };
        /** Server */
        readonly Server: {
            readonly version: string;
            readonly home: string;
            readonly repository: string | null;
            /** @description The fleets that run as a cluster */
            readonly cluster: readonly string[];
            readonly person: {
                readonly name: string;
                readonly roles: readonly ("viewer" | "operator" | "approver")[];
                readonly how: string;
            };
        };
        /** SettledDeadLetters */
        readonly SettledDeadLetters: {
            readonly settled: readonly {
                readonly host: string;
                readonly key: string;
                /** @enum {string} */
                readonly done: "handed-in" | "dropped" | "noted";
            }[];
            /** @description They were no dead letters any more */
            readonly gone: readonly components["schemas"]["DeadLetterAddress"][];
            readonly failed: readonly {
                readonly host: string;
                readonly key: string;
                readonly error: string;
            }[];
        };
        readonly SignalMessageRequest: {
            /** @description Default: {} */
            readonly data?: unknown;
        };
        readonly SignalMessageResponse: {
            /** @description False if the signal is kept, because nothing waits for it yet */
            readonly received: boolean;
            /** @description The signals that the message waits for now */
            readonly awaited: readonly string[];
        };
        /** Spending */
        readonly Spending: {
            readonly from: string;
            readonly to: string;
            /** @constant */
            readonly timeZone: "UTC";
            readonly total: components["schemas"]["SpendingAmount"];
            /** @description Oldest first */
            readonly days?: readonly {
                readonly day: string;
                /** @description The known cost in US dollars, including `estimatedUsd` */
                readonly usd: number;
                readonly estimatedUsd: number;
                readonly tokens: number;
                /** @description The tokens that were reported without a cost, which `usd` lacks */
                readonly unpricedTokens: number;
                /** @description The attempts of coding agents that reported no cost, which `usd` lacks */
                readonly unknownAttempts: number;
            }[];
            readonly agents?: components["schemas"]["SpendingTable"];
            readonly models?: components["schemas"]["SpendingTable"];
            readonly users?: components["schemas"]["SpendingTable"];
            /** @description What is missing from this answer, in sentences */
            readonly notes: readonly string[];
        };
        /** SpendingAmount */
        readonly SpendingAmount: {
            /** @description The known cost in US dollars, including `estimatedUsd` */
            readonly usd: number;
            readonly estimatedUsd: number;
            readonly tokens: number;
            /** @description The tokens that were reported without a cost, which `usd` lacks */
            readonly unpricedTokens: number;
            /** @description The attempts of coding agents that reported no cost, which `usd` lacks */
            readonly unknownAttempts: number;
        };
        /** SpendingGroup */
        readonly SpendingGroup: {
            /** @description Null for an unknown model, and for spending whose user is absent, erased or past the retention */
            readonly name: string | null;
            /** @description The fleet of the agent or user. Null for an agent of runs, and for a model */
            readonly fleet: string | null;
            /** @description The known cost in US dollars, including `estimatedUsd` */
            readonly usd: number;
            readonly estimatedUsd: number;
            readonly tokens: number;
            /** @description The tokens that were reported without a cost, which `usd` lacks */
            readonly unpricedTokens: number;
            /** @description The attempts of coding agents that reported no cost, which `usd` lacks */
            readonly unknownAttempts: number;
        };
        /** SpendingTable */
        readonly SpendingTable: {
            /** @description The most expensive first */
            readonly items: readonly components["schemas"]["SpendingGroup"][];
            /** @description Those beyond `limit` */
            readonly others: {
                readonly count: number;
                /** @description The known cost in US dollars, including `estimatedUsd` */
                readonly usd: number;
                readonly estimatedUsd: number;
                readonly tokens: number;
                /** @description The tokens that were reported without a cost, which `usd` lacks */
                readonly unpricedTokens: number;
                /** @description The attempts of coding agents that reported no cost, which `usd` lacks */
                readonly unknownAttempts: number;
            } | null;
        };
        readonly StartRunRequest: {
            /** @description Plain text, whose first line is the title */
            readonly task?: string;
            /** @description Instead of `task`: a task file, relative to the top of the repository */
            readonly file?: string;
            /** @description Names from `/run-options` */
            readonly agents: readonly string[];
            readonly images?: readonly components["schemas"]["UploadedImage"][];
            /** @description The budget of the whole run in millionths of a USD; at most `costMax` of `/run-options` */
            readonly costMax?: number;
            /** @description Whether a separate attempt writes tests from each task. Default: what `skein.yaml` says */
            readonly reproduce?: boolean;
            readonly plan: string;
        };
        /** StartedRun */
        readonly StartedRun: {
            readonly run: string;
        };
        readonly StreamMessageEvent: {
            /** @constant */
            readonly type: "chunk";
            readonly cursor: string;
            readonly part: number;
            readonly data: unknown;
        } | {
            /** @constant */
            readonly type: "discard";
            readonly cursor: string;
            /** @description Drop the earlier chunks of this part; null: of all parts */
            readonly part: number | null;
        } | {
            /** @constant */
            readonly type: "end";
            /** @enum {string} */
            readonly state: "completed" | "failed" | "cancelled";
            readonly error?: string;
        };
        readonly StreamOutputsEvent: {
            readonly number: number;
            readonly id: string;
            readonly type: string;
            /** Format: date-time */
            readonly time: string;
            /** @description The id of the input that caused it */
            readonly correlation: string;
            readonly data: unknown;
        };
        /** Task */
        readonly Task: {
            readonly id: string;
            readonly title: string;
            /** @description As in a run summary, or `cancelled` */
            readonly state: string;
            readonly detail: string;
            readonly needs: readonly string[];
            readonly attempts: readonly components["schemas"]["TaskAttempt"][];
            readonly label: ("confirmed" | "verified" | "unverified") | null;
            /** @description The gaps in its evidence, such as code that no test checks */
            readonly unchecked: readonly string[];
            readonly place: components["schemas"]["TaskPlace"] | null;
            readonly isDismissed: boolean;
            /** @description Whether its run is live */
            readonly live: boolean;
            /** @description Whether its run has a reviewer agent */
            readonly hasReviewer: boolean;
            readonly text: string;
            readonly files: readonly string[];
            readonly needsReview: readonly components["schemas"]["ReviewReason"][];
            readonly notes: readonly string[];
            /** @description Of a finished or held task: its label in a sentence, and who approved it */
            readonly standing: string;
            /** @description What was measured about its finished or held change, one statement each */
            readonly evidence: readonly string[];
            /** @description Both sides of a reviewer's objection that a failing test shows. Empty if there is none */
            readonly objection: readonly {
                readonly heading: string;
                readonly text: string;
            }[];
            readonly reproduction: {
                readonly author: string;
                /** @description As a unified diff */
                readonly tests: string;
                readonly omitted: string | null;
                /** @description If the change is held because it fails these tests, the end of their output */
                readonly failure: string;
            } | null;
            /** @description What the task asks for, as the author of its reproduction has listed it */
            readonly requirements: readonly {
                readonly text: string;
                /** @enum {string} */
                readonly status: "shown" | "failing" | "left";
                readonly tests: number;
                readonly why: string;
            }[];
            readonly candidates: components["schemas"]["TaskCandidates"] | null;
            readonly fleetTask: components["schemas"]["FleetTaskName"] | null;
            readonly followUp: string | null;
            readonly pullRequest: string | null;
            readonly addedBy: string | null;
            readonly cancelledBy: string | null;
            /** @description The questions of its agent and the replies of people, oldest first */
            readonly messages: readonly {
                /** @enum {string} */
                readonly from: "agent" | "person";
                readonly by: string;
                readonly text: string;
                readonly at: string;
            }[];
            /** @description `messages`, with the names of their images, the rejections, and the agent's last words in each round */
            readonly conversation: readonly {
                /** @enum {string} */
                readonly from: "agent" | "person";
                readonly by: string;
                readonly text: string;
                readonly at: string;
                readonly images?: readonly string[];
            }[];
            /** @description The names of the images that its run was started with */
            readonly images: readonly string[];
            /** @description The ids of the original task and its follow-ups, oldest first */
            readonly rounds: readonly string[];
            readonly next: string;
        };
        /** TaskAttempt */
        readonly TaskAttempt: {
            readonly attempt: number;
            /** @description The id of its round */
            readonly task: string;
            /** @description Its conflict, with the files and the other tasks, or empty */
            readonly conflict: string;
            readonly agent: string;
            readonly outcome: string;
            /** @description `reproduction`, `resolution`, `candidate 2 of 3` or empty */
            readonly role: string;
            readonly label: ("confirmed" | "verified" | "unverified") | null;
            /** @description The measurements of its change, if it was assessed */
            readonly evidence: readonly string[];
            readonly pictures: number | null;
            readonly startedAt: string;
            readonly durationMs: number | null;
            /** @description In millionths of a USD */
            readonly cost: number | "unknown";
            /**
             * @description Present when the cost is, or includes, an estimate
             * @constant
             */
            readonly isEstimate?: true;
            readonly change: string | null;
            readonly filesTotal: number;
            /** @description The agent's last message */
            readonly said: string;
            /** @description The decisions that the agent stated, with their reasons, one per line */
            readonly decisions: readonly string[];
            readonly violations: readonly {
                readonly rule: string;
                readonly detail: string;
            }[];
            /** @description What the next attempt is told */
            readonly failure: string;
            readonly verdicts: readonly components["schemas"]["CheckVerdict"][];
        };
        /** TaskCandidates */
        readonly TaskCandidates: {
            /** @description Best first. Only those that had passed the checks when the round ended have a rank */
            readonly items: readonly {
                readonly attempt: number;
                readonly rank: number | null;
            }[];
            /** @description Why they rank in this order, one sentence each */
            readonly reasons: readonly string[];
            /** @description The tests on which they behave differently */
            readonly differences: readonly string[];
        };
        /** TaskContinuation */
        readonly TaskContinuation: {
            /** @description The message that continues the task */
            readonly id: string;
        };
        /**
         * TaskPlace
         * @description Where the change of a finished task is now
         */
        readonly TaskPlace: {
            /**
             * @description `reverted` refers to the checked-out branch. `missing`: neither it nor the run's branch has the change
             * @enum {string}
             */
            readonly kind: "run-branch" | "user-branch" | "reverted" | "missing";
            readonly branch: string;
            /** @description Whether the change was rebased, edited or followed up after it got its label */
            readonly isChanged: boolean;
        };
        /** TaskPreview */
        readonly TaskPreview: {
            /** @enum {string} */
            readonly state: "none" | "starting" | "ready" | "stopped" | "idle" | "halted" | "failed";
            /** @description Set while it is ready. It works only on the server's machine */
            readonly url: string | null;
            readonly commit: string;
            readonly command: string;
            /** @description Why it ended, or that it is not the task's current change */
            readonly detail: string;
            /** @description The last 65536 characters of its output */
            readonly log: string;
            readonly isLogCut: boolean;
        };
        /**
         * TaskReply
         * @description Needs `text` or `comments`
         */
        readonly TaskReply: {
            readonly text?: string;
            readonly comments?: readonly components["schemas"]["LineComment"][];
            /** @description A reply with the same id is taken only once */
            readonly id?: string;
        };
        /** TaskRow */
        readonly TaskRow: {
            readonly id: string;
            readonly title: string;
            /** @description As in a run summary, or `cancelled` */
            readonly state: string;
            readonly detail: string;
            readonly needs: readonly string[];
            readonly attempts: number;
            readonly label: ("confirmed" | "verified" | "unverified") | null;
            /** @description The gaps in its evidence, such as code that no test checks */
            readonly unchecked: readonly string[];
            readonly place: components["schemas"]["TaskPlace"] | null;
            readonly isDismissed: boolean;
        };
        /** TaskState */
        readonly TaskState: {
            readonly id: string;
            readonly state: string;
            readonly detail: string;
        };
        /** ThrownError */
        readonly ThrownError: {
            readonly name: string;
            readonly message: string;
            readonly stack?: string;
            /** @description Its cause, with the same fields */
            readonly cause?: unknown;
        };
        /** TicketLink */
        readonly TicketLink: {
            readonly id: string;
            /** @description May be empty */
            readonly url: string;
        };
        /** TimelineCost */
        readonly TimelineCost: {
            readonly tokens: number;
            readonly usd: number;
            readonly outputTokens?: number;
            /**
             * @description Present when the cost is, or includes, an estimate
             * @constant
             */
            readonly isEstimate?: true;
        };
        /** TimelineEvent */
        readonly TimelineEvent: {
            readonly id: string;
            /** @enum {string} */
            readonly kind: "message" | "attempt" | "step" | "sleep" | "signal" | "call" | "approval" | "dead-letter" | "cancel";
            readonly name: string;
            readonly agent: string | null;
            readonly message: string;
            readonly at: number;
            readonly durationMs: number | null;
            readonly status: string;
            readonly detail: string;
            readonly error?: components["schemas"]["ThrownError"];
            readonly usage: components["schemas"]["TimelineCost"] | null;
            readonly ledger: string;
            readonly entry: number | null;
            readonly value: components["schemas"]["TimelineValue"] | null;
            /** @description The id of the event that it belongs to */
            readonly parent: string | null;
            /** @description Of a run after a suspension: the first run of its attempt */
            readonly continues?: string;
            /** @description How long an attempt waited for its start */
            readonly queuedMs?: number;
            /** @description The end of a sleep, the deadline of a signal, or the retry of a step */
            readonly until?: number;
            readonly cost?: components["schemas"]["TimelineCost"];
            /** @description Of an operation: its `part` of the message's stream */
            readonly position?: number;
            readonly input?: components["schemas"]["TimelineValue"];
            /** @description The model that this step called. The step has a conversation */
            readonly model?: string;
            /** @description Whether the prompt of that call was recorded */
            readonly hasPrompt?: boolean;
        };
        /** TimelineValue */
        readonly TimelineValue: {
            /** @constant */
            readonly state: "shown";
            readonly json: unknown;
            /** @description The encrypted fields whose values were replaced */
            readonly hidden: readonly string[];
        } | {
            /** @constant */
            readonly state: "large";
            readonly bytes: number;
        } | {
            /** @constant */
            readonly state: "missing";
            readonly reason: string;
        };
        /** TimelineWait */
        readonly TimelineWait: {
            readonly agent: string;
            readonly message: string;
            /** @enum {string} */
            readonly kind: "sleep" | "signal" | "call" | "approval" | "retry" | "delay" | "debounce" | "key" | "concurrency" | "rate-limit" | "budget" | "breaker" | "backpressure" | "queue" | "halt" | "stopped";
            readonly name: string;
            readonly reason: string;
            /** @description Null if no time ends it. For a rate limit it is an estimate */
            readonly until: number | null;
            /** @description The ids of the first five messages that hold it up */
            readonly behind: readonly string[];
        };
        /** Transcript */
        readonly Transcript: {
            readonly items: readonly components["schemas"]["TranscriptEvent"][];
            readonly next: string | null;
            readonly earlier: boolean;
            readonly note: string | null;
        };
        /** TranscriptEvent */
        readonly TranscriptEvent: {
            readonly at: string;
            readonly type: string;
            readonly text: string;
            readonly tool?: string;
            readonly input?: string;
            readonly ok?: boolean;
        };
        /** UploadedImage */
        readonly UploadedImage: {
            readonly name: string;
            /** @description A PNG, JPEG, GIF or WebP image of at most 10 MiB */
            readonly base64: string;
        };
        /** UserMemory */
        readonly UserMemory: {
            readonly id: string;
            readonly text: string;
            readonly author: string;
            readonly at: number;
            readonly changedAt: number;
            /** @description Whether it was written for the user into the memory that all users share */
            readonly common: boolean;
            /** @description False if it is archived or no longer valid, and so is not recalled */
            readonly current: boolean;
        };
        /** Verification */
        readonly Verification: {
            /** @enum {string} */
            readonly result: "verified" | "failed" | "incomplete";
            readonly startedAt: number;
            readonly ledgers: readonly {
                readonly name: string;
                readonly sound: boolean;
                readonly entries: number;
                readonly witnessed: number;
                readonly finding: string | null;
            }[];
            /** @description Changes that concern no listed ledger, such as a missing one */
            readonly findings: readonly string[];
            /** @description What could not be checked */
            readonly unchecked: readonly string[];
        };
        /** WaitingTask */
        readonly WaitingTask: {
            readonly run: string;
            readonly task: string;
            /** @description The task itself, or its latest follow-up */
            readonly latest: string;
            readonly title: string;
            readonly agent: string;
            /** @description Why it has failed */
            readonly detail: string;
            readonly label: ("confirmed" | "verified" | "unverified") | null;
            /** @description The gaps in its evidence, such as code that no test checks */
            readonly unchecked: readonly string[];
            readonly filesTotal: number;
            readonly since: string;
        };
    };
    responses: {
        /** @description An error, as RFC 9457 problem details */
        readonly Problem: {
            headers: {
                readonly [name: string]: unknown;
            };
            content: {
                readonly "application/problem+json": components["schemas"]["Problem"];
            };
        };
    };
    parameters: never;
    requestBodies: never;
    headers: never;
    pathItems: never;
}
export type $defs = Record<string, never>;
export interface operations {
    readonly getServer: {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["Server"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly listInbox: {
        readonly parameters: {
            readonly query?: {
                readonly cursor?: string;
                readonly limit?: number;
                readonly kind?: "unreadable" | "alert" | "halt" | "approval" | "request" | "question" | "change" | "failed" | "dead-letter" | "ready" | "conflict";
                readonly without?: "unreadable" | "alert" | "halt" | "approval" | "request" | "question" | "change" | "failed" | "dead-letter" | "ready" | "conflict";
            };
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["Inbox"];
                    readonly "text/event-stream": components["schemas"]["Inbox"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly listApprovals: {
        readonly parameters: {
            readonly query?: {
                readonly cursor?: string;
                readonly limit?: number;
                readonly user?: string;
                readonly fleet?: string;
            };
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["ListApprovalsResponse"];
                    readonly "text/event-stream": components["schemas"]["ListApprovalsResponse"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly getApproval: {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path: {
                readonly approval: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["Approval"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly approveMessage: {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path: {
                readonly approval: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody?: {
            readonly content: {
                readonly "application/json": components["schemas"]["ApproveMessageRequest"];
            };
        };
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["ApprovalDecision"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly rejectMessage: {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path: {
                readonly approval: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody: {
            readonly content: {
                readonly "application/json": components["schemas"]["RejectMessageRequest"];
            };
        };
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["ApprovalDecision"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly listQuestions: {
        readonly parameters: {
            readonly query?: {
                readonly cursor?: string;
                readonly limit?: number;
                readonly fleet?: string;
                readonly member?: string;
            };
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["ListQuestionsResponse"];
                    readonly "text/event-stream": components["schemas"]["ListQuestionsResponse"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly getQuestion: {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path: {
                readonly fleet: string;
                readonly member: string;
                readonly id: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["MemberQuestion"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly answerQuestion: {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path: {
                readonly fleet: string;
                readonly member: string;
                readonly id: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody?: {
            readonly content: {
                readonly "application/json": components["schemas"]["AnswerQuestionRequest"];
            };
        };
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["AnswerQuestionResponse"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly decideQuestion: {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path: {
                readonly fleet: string;
                readonly member: string;
                readonly id: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody?: {
            readonly content: {
                readonly "application/json": components["schemas"]["DecideQuestionRequest"];
            };
        };
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["DecideQuestionResponse"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly listDeadLetters: {
        readonly parameters: {
            readonly query?: {
                readonly cursor?: string;
                readonly limit?: number;
                readonly host?: string;
            };
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["ListDeadLettersResponse"];
                    readonly "text/event-stream": components["schemas"]["ListDeadLettersResponse"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly getDeadLetter: {
        readonly parameters: {
            readonly query?: {
                readonly restart?: boolean;
                readonly from?: string;
            };
            readonly header?: never;
            readonly path: {
                readonly host: string;
                readonly key: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["GetDeadLetterResponse"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly retryDeadLetter: {
        readonly parameters: {
            readonly query?: {
                readonly restart?: boolean;
                readonly from?: string;
            };
            readonly header?: never;
            readonly path: {
                readonly host: string;
                readonly key: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["RetryDeadLetterResponse"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly dropDeadLetter: {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path: {
                readonly host: string;
                readonly key: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["DropDeadLetterResponse"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly listMemoryConflicts: {
        readonly parameters: {
            readonly query?: {
                readonly cursor?: string;
                readonly limit?: number;
            };
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["ListMemoryConflictsResponse"];
                    readonly "text/event-stream": components["schemas"]["ListMemoryConflictsResponse"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly resolveMemoryConflict: {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path: {
                readonly memory: string;
                readonly conflict: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody?: {
            readonly content: {
                readonly "application/json": components["schemas"]["ResolveMemoryConflictRequest"];
            };
        };
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["ResolveMemoryConflictResponse"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly listHalts: {
        readonly parameters: {
            readonly query?: {
                readonly cursor?: string;
                readonly limit?: number;
            };
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["ListHaltsResponse"];
                    readonly "text/event-stream": components["schemas"]["ListHaltsResponse"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly halt: {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly requestBody?: {
            readonly content: {
                readonly "application/json": components["schemas"]["HaltRequest"];
            };
        };
        readonly responses: {
            /** @description Created */
            readonly 201: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["HaltReport"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly planHalt: {
        readonly parameters: {
            readonly query?: {
                readonly scope?: string;
            };
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["HaltPlan"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly resumeHalt: {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path: {
                readonly halt: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody?: {
            readonly content: {
                readonly "application/json": components["schemas"]["ResumeHaltRequest"];
            };
        };
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["ResumeHaltResponse"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly groupDeadLetters: {
        readonly parameters: {
            readonly query?: {
                readonly cursor?: string;
                readonly limit?: number;
                readonly q?: string;
                readonly id?: string;
                readonly key?: string;
                readonly user?: string;
                readonly attribute?: readonly string[];
                readonly error?: string;
                readonly agent?: string;
                readonly type?: string;
                readonly since?: string;
                readonly until?: string;
                readonly fleet?: string;
                readonly cause?: string;
            };
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["DeadLetterGroupList"];
                    readonly "text/event-stream": components["schemas"]["DeadLetterGroupList"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly searchDeadLetters: {
        readonly parameters: {
            readonly query?: {
                readonly cursor?: string;
                readonly limit?: number;
                readonly q?: string;
                readonly id?: string;
                readonly key?: string;
                readonly user?: string;
                readonly attribute?: readonly string[];
                readonly error?: string;
                readonly agent?: string;
                readonly type?: string;
                readonly since?: string;
                readonly until?: string;
                readonly fleet?: string;
                readonly cause?: string;
            };
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["DeadLetterMessageList"];
                    readonly "text/event-stream": components["schemas"]["DeadLetterMessageList"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly planDeadLetters: {
        readonly parameters: {
            readonly query?: {
                readonly q?: string;
                readonly id?: string;
                readonly key?: string;
                readonly user?: string;
                readonly attribute?: readonly string[];
                readonly error?: string;
                readonly agent?: string;
                readonly type?: string;
                readonly since?: string;
                readonly until?: string;
                readonly fleet?: string;
                readonly cause?: string;
            };
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["DeadLetterPlan"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly retryDeadLetters: {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly requestBody: {
            readonly content: {
                readonly "application/json": components["schemas"]["RetryDeadLettersRequest"];
            };
        };
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["SettledDeadLetters"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly dropDeadLetters: {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly requestBody: {
            readonly content: {
                readonly "application/json": components["schemas"]["DropDeadLettersRequest"];
            };
        };
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["SettledDeadLetters"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly listFleets: {
        readonly parameters: {
            readonly query?: {
                readonly cursor?: string;
                readonly limit?: number;
            };
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["FleetList"];
                    readonly "text/event-stream": components["schemas"]["FleetList"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly getFleet: {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path: {
                readonly fleet: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["FleetDetail"];
                    readonly "text/event-stream": components["schemas"]["FleetDetail"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly getFleetSeries: {
        readonly parameters: {
            readonly query?: {
                readonly range?: "1h" | "24h" | "7d" | "30d";
                readonly agent?: string;
            };
            readonly header?: never;
            readonly path: {
                readonly fleet: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["FleetSeries"];
                    readonly "text/event-stream": components["schemas"]["FleetSeries"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly searchMessages: {
        readonly parameters: {
            readonly query?: {
                readonly cursor?: string;
                readonly limit?: number;
                readonly q?: string;
                readonly id?: string;
                readonly key?: string;
                readonly user?: string;
                readonly attribute?: readonly string[];
                readonly error?: string;
                readonly agent?: string;
                readonly type?: string;
                readonly since?: string;
                readonly until?: string;
                readonly state?: "queued" | "running" | "waiting" | "approval" | "completed" | "failed" | "cancelled" | "open";
                readonly preview?: boolean;
            };
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["MessageList"];
                    readonly "text/event-stream": components["schemas"]["MessageList"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly searchMessageData: {
        readonly parameters: {
            readonly query: {
                readonly cursor?: string;
                readonly q?: string;
                readonly id?: string;
                readonly key?: string;
                readonly user?: string;
                readonly attribute?: readonly string[];
                readonly error?: string;
                readonly agent?: string;
                readonly type?: string;
                readonly since?: string;
                readonly until?: string;
                readonly state?: "queued" | "running" | "waiting" | "approval" | "completed" | "failed" | "cancelled" | "open";
                readonly fleet?: string;
                readonly text: string;
            };
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["MessageList"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly listMessages: {
        readonly parameters: {
            readonly query?: {
                readonly cursor?: string;
                readonly limit?: number;
                readonly q?: string;
                readonly id?: string;
                readonly key?: string;
                readonly user?: string;
                readonly attribute?: readonly string[];
                readonly error?: string;
                readonly agent?: string;
                readonly type?: string;
                readonly since?: string;
                readonly until?: string;
                readonly state?: "queued" | "running" | "waiting" | "approval" | "completed" | "failed" | "cancelled" | "open";
                readonly preview?: boolean;
            };
            readonly header?: never;
            readonly path: {
                readonly fleet: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["MessageList"];
                    readonly "text/event-stream": components["schemas"]["MessageList"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly sendMessage: {
        readonly parameters: {
            readonly query?: {
                readonly user?: string;
                readonly wait?: number;
            };
            readonly header?: {
                readonly "idempotency-key"?: string;
                readonly traceparent?: string;
                readonly tracestate?: string;
            };
            readonly path: {
                readonly fleet: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody: {
            readonly content: {
                readonly "application/json": components["schemas"]["SendMessageRequest"];
            };
        };
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["SendMessageResponse"];
                };
            };
            /** @description Accepted */
            readonly 202: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["SendMessageResponse"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly planCancel: {
        readonly parameters: {
            readonly query?: {
                readonly q?: string;
                readonly id?: string;
                readonly key?: string;
                readonly user?: string;
                readonly attribute?: readonly string[];
                readonly error?: string;
                readonly agent?: string;
                readonly type?: string;
                readonly since?: string;
                readonly until?: string;
                readonly state?: "queued" | "running" | "waiting" | "approval" | "completed" | "failed" | "cancelled" | "open";
            };
            readonly header?: never;
            readonly path: {
                readonly fleet: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["CancelPlan"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly cancelMessages: {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path: {
                readonly fleet: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody: {
            readonly content: {
                readonly "application/json": components["schemas"]["CancelMessagesRequest"];
            };
        };
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["CancelledMessages"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly getTimeline: {
        readonly parameters: {
            readonly query?: {
                readonly cursor?: string;
                readonly limit?: number;
            };
            readonly header?: never;
            readonly path: {
                readonly fleet: string;
                readonly id: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["MessageTimeline"];
                    readonly "text/event-stream": components["schemas"]["MessageTimeline"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly getModelConversation: {
        readonly parameters: {
            readonly query: {
                readonly event: string;
            };
            readonly header?: never;
            readonly path: {
                readonly fleet: string;
                readonly id: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["ModelConversation"];
                    readonly "text/event-stream": components["schemas"]["ModelConversation"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly getModelPrompt: {
        readonly parameters: {
            readonly query: {
                readonly event: string;
            };
            readonly header?: never;
            readonly path: {
                readonly fleet: string;
                readonly id: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["ModelConversation"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly getTimelineValue: {
        readonly parameters: {
            readonly query: {
                readonly event: string;
                readonly field?: "value" | "input";
            };
            readonly header?: never;
            readonly path: {
                readonly fleet: string;
                readonly id: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["TimelineValue"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly listContracts: {
        readonly parameters: {
            readonly query?: {
                readonly cursor?: string;
                readonly limit?: number;
            };
            readonly header?: never;
            readonly path: {
                readonly fleet: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["ListContractsResponse"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly getResult: {
        readonly parameters: {
            readonly query?: {
                readonly user?: string;
                readonly wait?: number;
            };
            readonly header?: never;
            readonly path: {
                readonly fleet: string;
                readonly id: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["GetResultResponse"];
                };
            };
            /** @description Accepted */
            readonly 202: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["GetResultResponse"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly signalMessage: {
        readonly parameters: {
            readonly query?: {
                readonly user?: string;
            };
            readonly header?: {
                readonly "idempotency-key"?: string;
            };
            readonly path: {
                readonly fleet: string;
                readonly id: string;
                readonly name: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody?: {
            readonly content: {
                readonly "application/json": components["schemas"]["SignalMessageRequest"];
            };
        };
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["SignalMessageResponse"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly cancelMessage: {
        readonly parameters: {
            readonly query?: {
                readonly user?: string;
            };
            readonly header?: never;
            readonly path: {
                readonly fleet: string;
                readonly id: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["CancelMessageResponse"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly describeMessage: {
        readonly parameters: {
            readonly query?: {
                readonly user?: string;
            };
            readonly header?: never;
            readonly path: {
                readonly fleet: string;
                readonly id: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["DescribeMessageResponse"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly findMessages: {
        readonly parameters: {
            readonly query: {
                readonly attributes: string;
                readonly user?: string;
                readonly state?: "delayed" | "queued" | "running" | "waiting" | "completed" | "failed" | "cancelled";
                readonly cursor?: string;
                readonly limit?: number;
            };
            readonly header?: never;
            readonly path: {
                readonly fleet: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["FindMessagesResponse"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly streamMessage: {
        readonly parameters: {
            readonly query?: {
                readonly user?: string;
                readonly after?: string;
                readonly agent?: string;
            };
            readonly header?: {
                readonly "last-event-id"?: string;
            };
            readonly path: {
                readonly fleet: string;
                readonly id: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "text/event-stream": string;
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly completeCallback: {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path: {
                readonly fleet: string;
                readonly token: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody?: {
            readonly content: {
                readonly "application/json": unknown;
                readonly "*/*": unknown;
            };
        };
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["CompleteCallbackResponse"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly sendCloudEvents: {
        readonly parameters: {
            readonly query?: never;
            readonly header?: {
                readonly traceparent?: string;
                readonly tracestate?: string;
            };
            readonly path: {
                readonly fleet: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody?: {
            readonly content: {
                readonly "application/json": unknown;
                readonly "text/plain": unknown;
                readonly "application/cloudevents+json": unknown;
                readonly "application/cloudevents-batch+json": unknown;
            };
        };
        readonly responses: {
            /** @description Accepted */
            readonly 202: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["SendCloudEventsResponse"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly streamOutputs: {
        readonly parameters: {
            readonly query?: {
                readonly after?: number;
                readonly contract?: readonly string[];
            };
            readonly header?: {
                readonly "last-event-id"?: number;
            };
            readonly path: {
                readonly fleet: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "text/event-stream": string;
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly listSchedules: {
        readonly parameters: {
            readonly query?: {
                readonly cursor?: string;
                readonly limit?: number;
                readonly q?: string;
                readonly user?: string;
            };
            readonly header?: never;
            readonly path: {
                readonly fleet: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["ListSchedulesResponse"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly pauseSchedule: {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path: {
                readonly fleet: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody: {
            readonly content: {
                readonly "application/json": components["schemas"]["PauseScheduleRequest"];
            };
        };
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["PauseScheduleResponse"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly resumeSchedule: {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path: {
                readonly fleet: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody: {
            readonly content: {
                readonly "application/json": components["schemas"]["ResumeScheduleRequest"];
            };
        };
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["ResumeScheduleResponse"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly deleteSchedule: {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path: {
                readonly fleet: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody: {
            readonly content: {
                readonly "application/json": components["schemas"]["DeleteScheduleRequest"];
            };
        };
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["DeleteScheduleResponse"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly listUsers: {
        readonly parameters: {
            readonly query?: {
                readonly cursor?: string;
                readonly limit?: number;
            };
            readonly header?: never;
            readonly path: {
                readonly fleet: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["ListUsersResponse"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly forgetUser: {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path: {
                readonly fleet: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody: {
            readonly content: {
                readonly "application/json": components["schemas"]["ForgetUserRequest"];
            };
        };
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["ForgetUserResponse"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly exportUser: {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path: {
                readonly fleet: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody: {
            readonly content: {
                readonly "application/json": components["schemas"]["ExportUserRequest"];
            };
        };
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["ExportUserResponse"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly createUserToken: {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path: {
                readonly fleet: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody: {
            readonly content: {
                readonly "application/json": components["schemas"]["CreateUserTokenRequest"];
            };
        };
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["CreateUserTokenResponse"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly listConversations: {
        readonly parameters: {
            readonly query: {
                readonly cursor?: string;
                readonly limit?: number;
                readonly user: string;
            };
            readonly header?: never;
            readonly path: {
                readonly fleet: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["ListConversationsResponse"];
                    readonly "text/event-stream": components["schemas"]["ListConversationsResponse"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly listTurns: {
        readonly parameters: {
            readonly query: {
                readonly cursor?: string;
                readonly user: string;
                readonly agent: string;
                readonly key?: string;
            };
            readonly header?: never;
            readonly path: {
                readonly fleet: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["ListTurnsResponse"];
                    readonly "text/event-stream": components["schemas"]["ListTurnsResponse"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly listUserMemories: {
        readonly parameters: {
            readonly query: {
                readonly cursor?: string;
                readonly limit?: number;
                readonly user: string;
                readonly q?: string;
            };
            readonly header?: never;
            readonly path: {
                readonly fleet: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["ListUserMemoriesResponse"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly reviseMemory: {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path: {
                readonly id: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody: {
            readonly content: {
                readonly "application/json": components["schemas"]["ReviseMemoryRequest"];
            };
        };
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["ChangedMemory"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly eraseMemory: {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path: {
                readonly id: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody?: {
            readonly content: {
                readonly "application/json": components["schemas"]["EraseMemoryRequest"];
            };
        };
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["ChangedMemory"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly getSpending: {
        readonly parameters: {
            readonly query?: {
                readonly from?: string;
                readonly to?: string;
                readonly days?: number;
                readonly groupBy?: readonly ("day" | "agent" | "model" | "user")[];
                readonly source?: "runs" | "fleets";
                readonly fleet?: string;
                readonly agent?: string;
                readonly model?: string;
                readonly user?: string;
                readonly limit?: number;
            };
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["Spending"];
                    readonly "text/event-stream": components["schemas"]["Spending"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly createMemberToken: {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path: {
                readonly fleet: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody: {
            readonly content: {
                readonly "application/json": components["schemas"]["CreateMemberTokenRequest"];
            };
        };
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["CreateMemberTokenResponse"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly listMembers: {
        readonly parameters: {
            readonly query?: {
                readonly cursor?: string;
                readonly limit?: number;
                readonly order?: "name" | "slowest";
                readonly state?: "up" | "quarantined";
                readonly q?: string;
            };
            readonly header?: never;
            readonly path: {
                readonly fleet: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["ListMembersResponse"];
                    readonly "text/event-stream": components["schemas"]["ListMembersResponse"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly getMeshHealth: {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path: {
                readonly fleet: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["GetMeshHealthResponse"];
                    readonly "text/event-stream": components["schemas"]["GetMeshHealthResponse"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly quarantineMembers: {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path: {
                readonly fleet: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody: {
            readonly content: {
                readonly "application/json": components["schemas"]["QuarantineMembersRequest"];
            };
        };
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["QuarantineMembersResponse"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly healMembers: {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path: {
                readonly fleet: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody?: {
            readonly content: {
                readonly "application/json": components["schemas"]["HealMembersRequest"];
            };
        };
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["HealMembersResponse"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly registerFunction: {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path: {
                readonly fleet: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody: {
            readonly content: {
                readonly "application/json": components["schemas"]["RegisterFunctionRequest"];
            };
        };
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["RegisterFunctionResponse"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly revokeKeys: {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path: {
                readonly fleet: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody: {
            readonly content: {
                readonly "application/json": components["schemas"]["RevokeKeysRequest"];
            };
        };
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["RevokeKeysResponse"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly act: {
        readonly parameters: {
            readonly query?: never;
            readonly header?: {
                readonly "idempotency-key"?: string;
            };
            readonly path: {
                readonly fleet: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody: {
            readonly content: {
                readonly "application/json": components["schemas"]["ActRequest"];
            };
        };
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["ActResponse"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly clearCurrentValues: {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path: {
                readonly fleet: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody: {
            readonly content: {
                readonly "application/json": components["schemas"]["ClearCurrentValuesRequest"];
            };
        };
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["ClearCurrentValuesResponse"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly gather: {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path: {
                readonly fleet: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody: {
            readonly content: {
                readonly "application/json": components["schemas"]["GatherRequest"];
            };
        };
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["GatherResponse"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly broadcast: {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path: {
                readonly fleet: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody: {
            readonly content: {
                readonly "application/json": components["schemas"]["BroadcastRequest"];
            };
        };
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["BroadcastResponse"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly ask: {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path: {
                readonly fleet: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody: {
            readonly content: {
                readonly "application/json": components["schemas"]["AskRequest"];
            };
        };
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["AskResponse"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly delegate: {
        readonly parameters: {
            readonly query?: never;
            readonly header?: {
                readonly "idempotency-key"?: string;
            };
            readonly path: {
                readonly fleet: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody: {
            readonly content: {
                readonly "application/json": components["schemas"]["DelegateRequest"];
            };
        };
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["DelegateResponse"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly listMemories: {
        readonly parameters: {
            readonly query?: {
                readonly cursor?: string;
                readonly limit?: number;
            };
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["ListMemoriesResponse"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly searchMemory: {
        readonly parameters: {
            readonly query?: {
                readonly memory?: string;
                readonly q?: string;
                readonly scope?: string;
                readonly exceptScope?: string;
                readonly user?: string;
                readonly limit?: number;
            };
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["SearchMemoryResponse"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly getPolicy: {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["Policy"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly listPolicyDecisions: {
        readonly parameters: {
            readonly query: {
                readonly cursor?: string;
                readonly limit?: number;
                readonly ledger: string;
                readonly verdict?: "allowed" | "denied" | "held";
            };
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["ListPolicyDecisionsResponse"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly listLedgers: {
        readonly parameters: {
            readonly query?: {
                readonly cursor?: string;
                readonly limit?: number;
            };
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["ListLedgersResponse"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly searchLedger: {
        readonly parameters: {
            readonly query?: {
                readonly cursor?: string;
                readonly limit?: number;
                readonly kind?: "host.started" | "host.stopped" | "input.refused" | "activity.intent" | "activity.outcome" | "decision" | "cost" | "effect" | "halt" | "config" | "checkpoint" | "erasure" | "clock.stepped" | "membership" | "split-view";
                readonly correlation?: string;
                readonly q?: string;
            };
            readonly header?: never;
            readonly path: {
                readonly ledger: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["SearchLedgerResponse"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly getLedgerEntry: {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path: {
                readonly ledger: string;
                readonly index: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["GetLedgerEntryResponse"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly verifyLedgers: {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["Verification"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly getMe: {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["GetMeResponse"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly listCodingAgents: {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["ListCodingAgentsResponse"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly listRuns: {
        readonly parameters: {
            readonly query?: {
                readonly cursor?: string;
                readonly limit?: number;
            };
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["ListRunsResponse"];
                    readonly "text/event-stream": components["schemas"]["ListRunsResponse"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly startRun: {
        readonly parameters: {
            readonly query?: never;
            readonly header?: {
                readonly "idempotency-key"?: string;
            };
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly requestBody: {
            readonly content: {
                readonly "application/json": components["schemas"]["StartRunRequest"];
            };
        };
        readonly responses: {
            /** @description Created */
            readonly 201: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["StartedRun"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly listHeldChanges: {
        readonly parameters: {
            readonly query?: {
                readonly cursor?: string;
                readonly limit?: number;
            };
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["ListHeldChangesResponse"];
                    readonly "text/event-stream": components["schemas"]["ListHeldChangesResponse"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly getRun: {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path: {
                readonly run: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["Run"];
                    readonly "text/event-stream": components["schemas"]["Run"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly listTasks: {
        readonly parameters: {
            readonly query?: {
                readonly cursor?: string;
                readonly limit?: number;
                readonly grouped?: boolean;
                readonly state?: string;
                readonly search?: string;
                readonly around?: string;
            };
            readonly header?: never;
            readonly path: {
                readonly run: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["ListTasksResponse"];
                    readonly "text/event-stream": components["schemas"]["ListTasksResponse"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly addTask: {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path: {
                readonly run: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody: {
            readonly content: {
                readonly "application/json": components["schemas"]["AddTaskRequest"];
            };
        };
        readonly responses: {
            /** @description Created */
            readonly 201: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["EditedTask"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly getTaskGraph: {
        readonly parameters: {
            readonly query?: {
                readonly grouped?: boolean;
                readonly state?: string;
                readonly search?: string;
                readonly around?: string;
            };
            readonly header?: never;
            readonly path: {
                readonly run: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["GetTaskGraphResponse"];
                    readonly "text/event-stream": components["schemas"]["GetTaskGraphResponse"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly getTask: {
        readonly parameters: {
            readonly query?: {
                readonly grouped?: boolean;
            };
            readonly header?: never;
            readonly path: {
                readonly run: string;
                readonly task: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["Task"];
                    readonly "text/event-stream": components["schemas"]["Task"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly getBoard: {
        readonly parameters: {
            readonly query?: {
                readonly cursor?: string;
                readonly limit?: number;
                readonly grouped?: boolean;
                readonly column?: "queued" | "working" | "needs-you" | "not-done" | "done";
                readonly run?: string;
                readonly search?: string;
            };
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["Board"];
                    readonly "text/event-stream": components["schemas"]["Board"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly getFleetTask: {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path: {
                readonly fleet: string;
                readonly agent: string;
                readonly task: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["FleetTask"];
                    readonly "text/event-stream": components["schemas"]["FleetTask"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly listFleetTaskFiles: {
        readonly parameters: {
            readonly query?: {
                readonly cursor?: string;
                readonly limit?: number;
                readonly heldFirst?: boolean;
                readonly migrationsFirst?: boolean;
            };
            readonly header?: never;
            readonly path: {
                readonly fleet: string;
                readonly agent: string;
                readonly task: string;
                readonly change: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["ChangedFiles"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly getFleetTaskDiff: {
        readonly parameters: {
            readonly query: {
                readonly path: string;
                readonly cursor?: string;
            };
            readonly header?: never;
            readonly path: {
                readonly fleet: string;
                readonly agent: string;
                readonly task: string;
                readonly change: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["FileDiff"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly replyToFleetTask: {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path: {
                readonly fleet: string;
                readonly agent: string;
                readonly task: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody?: {
            readonly content: {
                readonly "application/json": components["schemas"]["TaskReply"];
            };
        };
        readonly responses: {
            /** @description Accepted */
            readonly 202: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["TaskContinuation"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly approveFleetTask: {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path: {
                readonly fleet: string;
                readonly agent: string;
                readonly task: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody: {
            readonly content: {
                readonly "application/json": components["schemas"]["ApproveFleetTaskRequest"];
            };
        };
        readonly responses: {
            /** @description Accepted */
            readonly 202: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["TaskContinuation"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly getTranscript: {
        readonly parameters: {
            readonly query?: {
                readonly cursor?: string;
                readonly tail?: boolean;
                readonly reviewer?: boolean;
            };
            readonly header?: never;
            readonly path: {
                readonly run: string;
                readonly task: string;
                readonly attempt: number;
            };
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["Transcript"];
                    readonly "text/event-stream": components["schemas"]["Transcript"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly listChangedFiles: {
        readonly parameters: {
            readonly query?: {
                readonly cursor?: string;
                readonly limit?: number;
                readonly heldFirst?: boolean;
                readonly migrationsFirst?: boolean;
                readonly cumulative?: boolean;
            };
            readonly header?: never;
            readonly path: {
                readonly run: string;
                readonly task: string;
                readonly attempt: number;
            };
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["ChangedFiles"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly getDiff: {
        readonly parameters: {
            readonly query: {
                readonly path: string;
                readonly cursor?: string;
                readonly cumulative?: boolean;
                readonly whole?: boolean;
            };
            readonly header?: never;
            readonly path: {
                readonly run: string;
                readonly task: string;
                readonly attempt: number;
            };
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["FileDiff"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly getLiveDiff: {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path: {
                readonly run: string;
                readonly task: string;
                readonly attempt: number;
            };
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["LiveDiff"];
                    readonly "text/event-stream": components["schemas"]["LiveDiff"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly getAttachedImage: {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path: {
                readonly run: string;
                readonly name: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["Image"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly listPictures: {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path: {
                readonly run: string;
                readonly task: string;
                readonly attempt: number;
            };
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["Pictures"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly getPicture: {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path: {
                readonly run: string;
                readonly task: string;
                readonly attempt: number;
                readonly picture: number;
            };
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["ImagePair"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly getImageFile: {
        readonly parameters: {
            readonly query: {
                readonly path: string;
                readonly cumulative?: boolean;
            };
            readonly header?: never;
            readonly path: {
                readonly run: string;
                readonly task: string;
                readonly attempt: number;
            };
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["ImagePair"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly approveChange: {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path: {
                readonly run: string;
                readonly task: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody: {
            readonly content: {
                readonly "application/json": components["schemas"]["ApproveChangeRequest"];
            };
        };
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["ApproveChangeResponse"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly rejectChange: {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path: {
                readonly run: string;
                readonly task: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody: {
            readonly content: {
                readonly "application/json": components["schemas"]["RejectChangeRequest"];
            };
        };
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["RejectChangeResponse"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly replyToTask: {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path: {
                readonly run: string;
                readonly task: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody?: {
            readonly content: {
                readonly "application/json": components["schemas"]["RunTaskReply"];
            };
        };
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["EditedTask"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly cancelTask: {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path: {
                readonly run: string;
                readonly task: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["EditedTask"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly planLanding: {
        readonly parameters: {
            readonly query?: {
                readonly task?: string;
                readonly resolve?: boolean;
            };
            readonly header?: never;
            readonly path: {
                readonly run: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["LandingPlan"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly landRun: {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path: {
                readonly run: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody: {
            readonly content: {
                readonly "application/json": components["schemas"]["LandRunRequest"];
            };
        };
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["LandedRun"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly publishTask: {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path: {
                readonly run: string;
                readonly task: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["PublishedTask"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly dismissTask: {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path: {
                readonly run: string;
                readonly task: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["EditedTask"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly pickAttempt: {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path: {
                readonly run: string;
                readonly task: string;
                readonly attempt: number;
            };
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["EditedTask"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly getRunOptions: {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["RunOptions"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly planRun: {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path?: never;
            readonly cookie?: never;
        };
        readonly requestBody: {
            readonly content: {
                readonly "application/json": components["schemas"]["RunChoice"];
            };
        };
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["RunPlan"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly resumeRun: {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path: {
                readonly run: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody: {
            readonly content: {
                readonly "application/json": components["schemas"]["ResumeRunRequest"];
            };
        };
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["ResumedRun"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly listHaltedRuns: {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path: {
                readonly halt: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["HaltedRuns"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly getPreview: {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path: {
                readonly run: string;
                readonly task: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["TaskPreview"];
                    readonly "text/event-stream": components["schemas"]["TaskPreview"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly startPreview: {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path: {
                readonly run: string;
                readonly task: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description Accepted */
            readonly 202: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["TaskPreview"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
    readonly stopPreview: {
        readonly parameters: {
            readonly query?: never;
            readonly header?: never;
            readonly path: {
                readonly run: string;
                readonly task: string;
            };
            readonly cookie?: never;
        };
        readonly requestBody?: never;
        readonly responses: {
            /** @description OK */
            readonly 200: {
                headers: {
                    readonly [name: string]: unknown;
                };
                content: {
                    readonly "application/json": components["schemas"]["TaskPreview"];
                };
            };
            readonly default: components["responses"]["Problem"];
        };
    };
}
