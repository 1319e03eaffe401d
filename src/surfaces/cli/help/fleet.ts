/**
 * The command table's entries for running a fleet of durable agents and interacting with it. Each
 * entry is a `Command` (see `command.ts`): its help text, its flags, and a `load` function that
 * imports its implementation. In a flag, `accepts` validates and converts the value, and
 * `showsRange` adds the allowed range to the help.
 */
import type { MetadataName } from '../../../core/structures/message-metadata.ts';
import {
  ADDRESS,
  ATTRIBUTE,
  COUNT,
  DATE,
  DELAY,
  type FlagType,
  integer,
  LABEL,
  number,
  oneOf,
} from '../../shared/flag-types.ts';
import { ACCESS, CLUSTER, type Flags, HOME } from '../../shared/flags.ts';
import type { Commands } from './command.ts';

export const RUNNING_FLEET: Flags = {
  fleet: {
    type: 'string',
    value: 'NAME',
    help: 'Fleet to address',
    default: 'the only one running',
  },
  ...CLUSTER,
  ...HOME,
};

/** The flags of `skein forget` and `skein export`, which work on one end user's data. */
function userFlags(own: Flags): Flags {
  return {
    ...own,
    ...RUNNING_FLEET,
    fleet: {
      type: 'string',
      value: 'NAME',
      help: 'Fleet to address',
      default: 'all in the state directory',
    },
  };
}

const PERCENT = number(0, 100);
const PERCENT_WITH_OPTIONAL_SUFFIX: FlagType = {
  ...PERCENT,
  example: '10',
  parse: (text) => PERCENT.parse(text.replace(/%$/, '')),
};

export const MESSAGE_FILTER: Flags = {
  search: {
    type: 'string',
    value: 'TEXT',
    help: 'Only with this id, key, user or attribute value, or these words in the error',
  },
  id: {
    type: 'string',
    value: 'ID',
    help: 'Only this message, and those that it caused if it is an input',
  },
  key: { type: 'string', value: 'KEY', help: 'Only with this ordering or idempotency key' },
  user: { type: 'string', value: 'ID', help: 'Only of this end user' },
  attribute: {
    type: 'string',
    multiple: true,
    value: 'NAME=VALUE',
    help: 'Only with this attribute',
  },
  error: {
    type: 'string',
    value: 'WORDS',
    help: 'Only with these words in the error, its class or its step',
  },
  agent: { type: 'string', value: 'NAME', help: 'Only at this agent' },
  type: { type: 'string', value: 'TYPE', help: 'Only of this contract' },
  since: {
    type: 'string',
    value: 'TIME',
    help: 'Only from this age or time, such as 2h or 2026-01-31T09:00Z',
  },
  until: { type: 'string', value: 'TIME', help: 'Only before this age or time' },
};

export const MESSAGE_STATE: Flags = {
  state: {
    type: 'string',
    value: 'STATE',
    choices: [
      'open',
      'queued',
      'running',
      'waiting',
      'approval',
      'completed',
      'failed',
      'cancelled',
    ],
    help: 'Only in this state; `open` is any unfinished one',
  },
};

const ENV_FILE: Flags = {
  'env-file': {
    type: 'string',
    multiple: true,
    value: 'FILE',
    help: 'Read environment variables from FILE. The real environment takes precedence, then the last file',
    default: '.env, if there is one',
  },
};

/** The flags of the long-running commands `skein up` and `skein watch`. */
export const SERVICE: Flags = {
  listen: {
    type: 'string',
    value: '[HOST:]PORT',
    accepts: ADDRESS,
    help: 'Serve the HTTP API, the console, /metrics, /healthz and /readyz, on 127.0.0.1 unless HOST is given; 0 picks a free port',
  },
  ...Object.fromEntries(
    Object.entries(ACCESS).map(([name, flag]) => [name, { ...flag, needs: ['listen'] }]),
  ),
  'drain-seconds': {
    type: 'string',
    value: 'N',
    accepts: { ...number(0, 999_999), example: '25' },
    help: 'Time that running handlers get to finish on a stop or reload',
    default: '25',
  },
  ...CLUSTER,
  node: {
    type: 'string',
    value: 'NAME',
    help: 'Name of this node, unique in the cluster',
    default: 'SKEIN_NODE, or the name it had before',
  },
  label: {
    type: 'string',
    multiple: true,
    value: 'NAME=VALUE',
    accepts: LABEL,
    help: 'Label of this node, such as `region=eu`',
  },
  'lease-seconds': {
    type: 'string',
    value: 'N',
    accepts: number(0.5, 600),
    showsRange: true,
    help: 'Time for which a silent node keeps its partitions',
    default: '10',
  },
  partitions: {
    type: 'string',
    value: 'N',
    accepts: integer(1, 256),
    showsRange: true,
    help: 'Number of partitions of a new cluster',
    default: '12',
  },
};

export const FLEET: Commands = {
  up: {
    usage: '[file]',
    argumentsMax: 1,
    summary: 'Run a fleet of durable agents',
    description: [
      'Loads a TypeScript or JavaScript file (default: `fleet.ts`) whose default export is a `fleet()`, and runs it until it is stopped. SIGINT or SIGTERM lets running handlers finish; a second signal stops immediately. Unfinished messages resume at the next start.',
      'With `--store` the process is a node of a cluster: run the same command on every machine.',
      'Prints one line per event, as JSON lines when piped.',
    ],
    flags: {
      check: {
        type: 'boolean',
        help: 'Do not run it: test the open messages and stored states against this code, and exit with 1 if one would fail',
      },
      watch: {
        type: 'boolean',
        help: 'Reload when the file, one that it imports or a linked package changes',
      },
      ...ENV_FILE,
      ...SERVICE,
      ...HOME,
    },
    commonFlags: ['watch', 'listen', 'env-file', 'check', 'store', 'nats', 'home'],
    examples: [
      ['skein up fleet.ts --watch', 'Run a fleet and reload it on every save'],
      [
        'skein up fleet.ts --listen 9090',
        'Serve the HTTP API, the console, health endpoints and metrics',
      ],
      ['skein up fleet.ts --store postgres://db/skein', 'Run one node of a cluster'],
    ],
    guide: 'guides/fleets.md',
    load: async () => (await import('../fleet/commands/up.ts')).upCommand,
  },
  send: {
    usage: '<contract> [json]',
    argumentsMax: 2,
    summary: 'Send a message to a running fleet',
    description: [
      'Prints the id of the message once it is durable. The contract is its full type, or its name if that is unique. The data is JSON, or `-` for standard input; the default is `{}`.',
    ],
    flags: {
      user: {
        type: 'string',
        value: 'ID',
        help: 'Send as this end user, and refuse data that names another',
      },
      key: {
        type: 'string',
        value: 'KEY',
        help: 'Idempotency key: a repeat returns the first message',
      },
      id: {
        type: 'string',
        value: 'ID',
        excludes: { flags: ['key'] },
        help: 'Id of your choice, for `skein signal` and `skein cancel`; also an idempotency key',
      },
      attribute: {
        type: 'string',
        multiple: true,
        value: 'NAME=VALUE',
        accepts: ATTRIBUTE,
        help: 'Searchable attribute. A JSON number, boolean or string is read as such, and anything else as text',
      },
      ttl: {
        type: 'string',
        value: 'TIME',
        accepts: DELAY,
        help: 'Make it a dead letter if it has not started after this time',
      },
      delay: {
        type: 'string',
        value: 'TIME',
        accepts: DELAY,
        excludes: { flags: ['at'] },
        help: 'Handle it after a time such as `500ms`, `30s`, `5m`, `2h` or `7d`',
      },
      at: {
        type: 'string',
        value: 'DATE',
        accepts: DATE,
        help: 'Handle it at an ISO 8601 time with a zone, such as `2030-01-31T09:00Z`',
      },
      priority: {
        type: 'string',
        value: 'N',
        accepts: {
          ...integer(-Number.MAX_SAFE_INTEGER, Number.MAX_SAFE_INTEGER),
          expected: 'an integer',
          example: '10',
        },
        help: 'Queued messages with a higher integer start first',
        default: '0',
      },
      queue: {
        type: 'boolean',
        excludes: { flags: ['wait', 'stream'], because: 'it does not wait for the fleet' },
        help: 'If the fleet is down, store the message for its next start. Needs `--fleet`',
      },
      wait: { type: 'boolean', help: 'Wait for the result; exit with 1 if the message fails' },
      stream: {
        type: 'boolean',
        help: 'Print its chunks live (NDJSON when piped); exit with 1 if the message fails',
      },
      ...RUNNING_FLEET,
    } satisfies Commands[string]['flags'] & Record<Exclude<MetadataName, 'attributes'>, unknown>,
    commonFlags: ['wait', 'stream', 'user', 'key', 'id', 'delay', 'at', 'fleet'],
    examples: [
      [`skein send greet '{"name":"Ada"}' --wait`, 'Send a message and print its result'],
      [
        `skein send remind '{"order":17}' --id remind-17 --delay 2h`,
        'Send a message for later, under an id of your choice',
      ],
    ],
    guide: 'guides/fleets.md',
    load: async () => (await import('../fleet/commands/send.ts')).sendCommand,
  },
  signal: {
    usage: '<id> <name> [json] | <id> --status',
    argumentsMax: 3,
    summary: 'Deliver a signal to a message of a running fleet',
    description: [
      'Resolves `ctx.waitForSignal` in the handler of the message. The name is that of the signal, or the name or type of its contract. A signal that nothing waits for yet is kept, with a warning that names what the message waits for.',
    ],
    flags: {
      user: { type: 'string', value: 'ID', help: 'The end user whose message it is' },
      key: { type: 'string', value: 'KEY', help: 'Idempotency key: a repeat is ignored' },
      status: {
        type: 'boolean',
        help: 'Send nothing; show the state, status and attributes of the message, and what it waits for',
      },
      ...RUNNING_FLEET,
    },
    commonFlags: ['status', 'user', 'key', 'fleet'],
    examples: [
      [`skein signal 4f1c09d2a7b34e6f8a5d0c1b2e3f4a5b answer '"yes"'`, 'Answer a waiting handler'],
      [
        'skein signal order-17 --status',
        'See what a message waits for, by the id that its sender chose',
      ],
    ],
    guide: 'guides/fleets.md',
    load: async () => (await import('../fleet/commands/signal.ts')).signalCommand,
  },
  messages: {
    usage: '[text]',
    argumentsMax: 1,
    summary: 'Search the messages of fleets',
    description: [
      'Lists unfinished and then finished messages, newest first, also of a stopped fleet. The text is short for `--search`. A message must match every filter.',
    ],
    flags: {
      ...MESSAGE_FILTER,
      ...MESSAGE_STATE,
      limit: {
        type: 'string',
        value: 'N',
        accepts: COUNT,
        help: 'Number of messages to list',
        default: '50',
      },
      fleet: { type: 'string', value: 'NAME', help: 'Fleet or flow to search', default: 'all' },
      ...CLUSTER,
      ...HOME,
    },
    commonFlags: ['state', 'user', 'key', 'agent', 'error', 'since', 'limit', 'fleet'],
    examples: [
      ['skein messages ann@example.com', "Find a customer's messages"],
      ['skein messages --state failed --attribute plan=pro --since 2h', 'Combine filters'],
    ],
    guide: 'reference/messages.md#search-messages',
    load: async () => (await import('../fleet/commands/messages.ts')).messagesCommand,
  },
  forget: {
    usage: '--user <id> | --list | --apply <file> | --none',
    argumentsMax: 0,
    summary: 'Erase an end user',
    description: [
      'Cancels their open messages, and erases their memories, messages, steps, state, schedules, streams, outputs and dead letters, also from the history and from the fleets that their messages called. The ledger still verifies. A cluster must be running. Exits with 1 and names what it could not reach.',
    ],
    flags: userFlags({
      user: {
        type: 'string',
        value: 'ID',
        excludes: { flags: ['list', 'apply'] },
        help: "The user's id, as in their messages",
      },
      common: {
        type: 'boolean',
        needs: ['user'],
        help: 'Also erase the common memories that their messages wrote',
      },
      list: {
        type: 'boolean',
        excludes: { flags: ['apply'] },
        help: 'Print all erasures, deleted chats and revocations so far, to keep for a restore',
      },
      apply: {
        type: 'string',
        value: 'FILE',
        help: 'After a restore: repeat the erasures of such a list',
      },
      none: {
        type: 'boolean',
        excludes: { flags: ['user', 'list', 'apply'] },
        help: 'Let a restored fleet start: nothing was erased or revoked since its backup',
      },
    }),
    commonFlags: ['user', 'common', 'list', 'apply', 'none', 'fleet'],
    examples: [
      ["skein forget --user 'auth0|123'", 'Erase a user from every fleet of the state directory'],
    ],
    guide: 'guides/users.md#erase-a-user',
    load: async () => (await import('../fleet/commands/forget.ts')).forgetCommand,
  },
  export: {
    usage: '--user <id>',
    argumentsMax: 0,
    summary: 'Print everything that is held about an end user',
    description: [
      'Prints one JSON document. A cluster must be running. Exits with 1 if something is left out, which `unreached` names.',
    ],
    flags: userFlags({
      user: {
        type: 'string',
        value: 'ID',
        required: { what: 'the id of an end user', example: 'skein export --user ID' },
        help: "The user's id, as in their messages (required)",
      },
      report: {
        type: 'boolean',
        help: 'Print only the plain sections, without the stored records',
      },
    }),
    commonFlags: ['user', 'report', 'fleet'],
    examples: [
      ['skein export --user ann --report > ann.json', "Save a user's data, to hand to them"],
    ],
    guide: 'guides/users.md#export-a-user',
    load: async () => (await import('../fleet/commands/export.ts')).exportCommand,
  },
  subscribe: {
    usage: '<name> [contract...]',
    argumentsMax: 65,
    summary: "Print a fleet's outputs as JSON lines, from a stored cursor",
    description: [
      'The fleet stores a cursor under the name, so the next call continues after the last line printed. Delivery is at-least-once. Without contracts, prints all outputs.',
    ],
    flags: {
      from: {
        type: 'string',
        value: 'WHERE',
        accepts: oneOf(['earliest', 'latest']),
        help: 'Move the cursor to the earliest stored output, or past the latest',
      },
      'no-follow': {
        type: 'boolean',
        help: 'Exit when no output is left, instead of waiting for more',
      },
      delete: {
        type: 'boolean',
        excludes: { flags: ['from', 'no-follow'] },
        help: 'Delete the subscription, so that its unread outputs are no longer kept',
      },
      ...RUNNING_FLEET,
    },
    commonFlags: ['from', 'no-follow', 'fleet'],
    examples: [['skein subscribe billing refunded', 'Follow one contract under the name billing']],
    guide: 'guides/fleets.md',
    load: async () => (await import('../fleet/commands/subscribe.ts')).subscribeCommand,
  },
  flags: {
    usage: '[list | set | reset] [name] [value]',
    argumentsMax: 3,
    summary: 'List or change the feature flags of a running fleet',
    description: [
      'A change is durable, applies to every later `ctx.flag` on every node, and is recorded in the ledger with your login name. Put `--` before a negative number.',
    ],
    subcommands: [
      ['list', 'Show each flag and who set it (default)'],
      ['set <name> <value>', 'Set a flag'],
      ['reset <name>', 'Restore its default'],
    ],
    flags: {
      percent: {
        type: 'string',
        value: 'N',
        accepts: PERCENT_WITH_OPTIONAL_SUFFIX,
        showsRange: true,
        subcommands: ['set'],
        help: 'set: share of keys that get the value; the others get the default',
        default: '100',
      },
      reason: {
        type: 'string',
        value: 'TEXT',
        subcommands: ['set', 'reset'],
        help: 'Reason to record in the ledger',
      },
      ...RUNNING_FLEET,
    },
    commonFlags: ['percent', 'reason', 'fleet'],
    examples: [
      ['skein flags set new-prompt true --percent 10', 'Turn a flag on for a tenth of the keys'],
      [`skein flags reset new-prompt --reason 'worse answers'`, 'Go back to the default'],
    ],
    guide: 'reference/testing.md#feature-flags',
    load: async () => (await import('../fleet/commands/flags.ts')).flagsCommand,
  },
  schedules: {
    usage: '[list [TEXT] | pause NAME | resume NAME | delete NAME]',
    argumentsMax: 2,
    summary: 'List, pause, resume or delete the schedules of a fleet',
    description: [
      "It also works during a halt, and on a stopped fleet. A change is durable, and is recorded in the ledger with your login name. A schedule that the fleet's code defines can be paused, but not deleted.",
    ],
    subcommands: [
      [
        'list [text]',
        'Show the schedules, or those with this text in their name, user, contract or cron expression (default)',
      ],
      ['pause <name>', 'Send no more ticks until it is resumed'],
      ['resume <name>', 'Continue from the present'],
      ['delete <name>', 'Delete a schedule that was set at run time'],
    ],
    flags: {
      user: { type: 'string', value: 'ID', help: 'The end user whose schedules are meant' },
      limit: {
        type: 'string',
        value: 'N',
        accepts: COUNT,
        subcommands: ['list'],
        help: 'list: size of a page',
        default: '50',
      },
      page: {
        type: 'string',
        value: 'N',
        accepts: COUNT,
        subcommands: ['list'],
        help: 'list: page to show',
        default: '1',
      },
      fleet: { type: 'string', value: 'NAME', help: 'Fleet to address', default: 'the only one' },
      ...CLUSTER,
      ...HOME,
    },
    commonFlags: ['user', 'page', 'fleet'],
    examples: [
      ['skein schedules list digest', 'Find schedules'],
      ['skein schedules pause digest --user ann', "Pause a user's schedule"],
    ],
    guide: 'reference/fleets.md#schedules',
    load: async () => (await import('../fleet/commands/schedules.ts')).schedulesCommand,
  },
  soak: {
    usage: '[file]',
    argumentsMax: 1,
    summary: 'Run a fleet under sustained input, and check for leaks and loss',
    description: [
      'Runs the fleet (default: `fleet.ts`) in a scratch state directory and samples its memory, handles, backlog, latency and dead letters. The handlers really run, including their calls to outside services and what those cost.',
      'Exits with 1 on steady growth, a lost or doubled message, a dead letter or a crash, and with 3 if the run was too short to judge.',
    ],
    flags: {
      minutes: {
        type: 'string',
        value: 'N',
        accepts: number(0.01, 20_160),
        showsRange: true,
        help: 'How long to send inputs',
        default: '10',
      },
      rate: {
        type: 'string',
        value: 'N',
        accepts: number(0.001, 100_000),
        showsRange: true,
        help: 'Inputs per second',
        default: '10',
      },
      input: {
        type: 'string',
        value: 'FILE',
        help: 'Inputs to repeat, one `{"type", "data"}` object per line; `{n}` in a string becomes the number of the input',
        default: 'generated from the contracts',
      },
      kills: {
        type: 'string',
        value: 'N',
        accepts: integer(0, 10_000),
        help: 'Kill and restart the process N times in the first third of the run',
        default: '0',
      },
      keep: { type: 'boolean', help: 'Keep the state directory even if the run does not fail' },
      ...ENV_FILE,
    },
    examples: [
      ['skein soak fleet.ts --minutes 1', 'Try a fleet on generated inputs'],
      [
        'skein soak fleet.ts --minutes 1440 --input orders.jsonl --kills 20',
        'Run your own inputs for a day, with crashes',
      ],
    ],
    guide: 'reference/testing.md#soak-testing',
    load: async () => (await import('../fleet/commands/soak.ts')).soakCommand,
  },
  shards: {
    usage: '[status | spawn SHARD | retire SHARD]',
    argumentsMax: 200,
    summary: 'Show, start and retire shards',
    description: [
      'A shard is an agent of a fleet that bids for requests: define it with `shard()`, and start it with `skein up`.',
    ],
    subcommands: [
      ['status', 'Show the shards and the health graph (default)'],
      ['spawn <shard>', 'Add an instance of a shard, or return a retired shard to service'],
      ['retire <shard>', 'Hand off the work of one instance, or of a shard that has no instances'],
    ],
    flags: {
      fleet: { type: 'string', value: 'NAME', help: 'Only the shards of this fleet' },
      all: {
        type: 'boolean',
        subcommands: ['retire'],
        help: 'retire: the whole shard, instead of one instance',
      },
      reason: {
        type: 'string',
        value: 'TEXT',
        subcommands: ['spawn', 'retire'],
        help: 'spawn, retire: reason to record in the ledger',
      },
      ...HOME,
      ...CLUSTER,
    },
    commonFlags: ['fleet', 'reason'],
    examples: [
      ['skein shards status', 'See how the shards are doing'],
      ['skein shards spawn expert', "Add an instance of a fleet's shard"],
      ['skein shards retire expert', 'Retire one'],
    ],
    guide: 'guides/shards.md',
    load: async () => (await import('../shards/command.ts')).shardsCommand,
  },
  cluster: {
    usage: '[members | token | revoke NODE | unlock | rotate-key]',
    argumentsMax: 2,
    summary: 'Admit and revoke nodes, and rotate keys',
    description: [
      'Any node that can log in to the database may join a fleet until the first `token` or `revoke` locks it. The nodes that are up then stay members, and every other node needs a token in `SKEIN_JOIN_TOKEN`, once.',
    ],
    subcommands: [
      ['members', 'List the members and their SPIFFE ids (default)'],
      ['token', 'Create a single-use join token, and lock the fleet'],
      ['revoke NODE', 'Take the partitions from a node, keep it out, and lock the fleet'],
      ['unlock', 'Let new nodes join without a token again'],
      [
        'rotate-key',
        'Encrypt new data under a new data key, or with `--to` replace the master key',
      ],
    ],
    flags: {
      'ttl-seconds': {
        type: 'string',
        value: 'N',
        accepts: integer(1, 30 * 24 * 3600),
        showsRange: true,
        subcommands: ['token'],
        help: 'With `token`: time until it expires',
        default: '3600',
      },
      to: {
        type: 'string',
        value: 'SOURCE',
        subcommands: ['rotate-key'],
        help: 'With `rotate-key`: `env:NAME`, `file:PATH` or `vault:MOUNT/NAME`',
      },
      fleet: { type: 'string', value: 'NAME', help: 'Fleet to address', default: 'the only one' },
      ...CLUSTER,
      ...HOME,
    },
    commonFlags: ['ttl-seconds', 'to', 'fleet', 'store'],
    examples: [
      ['skein cluster token --ttl-seconds 600', 'Admit one node in the next ten minutes'],
      ['skein cluster revoke web-3', 'Remove a node for good'],
      ['skein cluster rotate-key --to vault:transit/skein', 'Move the master key to Vault'],
    ],
    guide: 'guides/operations.md#control-who-joins',
    load: async () => (await import('../cluster/security-command.ts')).clusterCommand,
  },
};
