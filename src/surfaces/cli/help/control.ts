/**
 * The command table's entries for stopping agents, and for controlling what agents and operators
 * may do. Each entry is a `Command` (see `command.ts`): its help text, its flags, and a `load`
 * function that imports its implementation.
 */
import { COUNT, integer, number } from '../../shared/flag-types.ts';
import {
  MESSAGE_ONLY_FLAGS,
  ON_CLUSTER,
  type Flags,
  forSubcommands,
  HOME,
  KEY,
  YES,
} from '../../shared/flags.ts';
import type { Commands } from './command.ts';
import { MESSAGE_FILTER, MESSAGE_STATE, RUNNING_FLEET } from './fleet.ts';

const TARGET_USAGE = '[run/N | fleet/NAME | agent/NAME | host/REALM/NAME | ... | all]';
const TARGET_HELP =
  'The target is a run, a fleet or flow (`fleet/NAME`), a host as `skein verify --all` names it, an agent (`agent/NAME` everywhere, `agent:FLEET/NAME` in one fleet), or a scope such as `venue/x`. The default is `all`: everything in the state directory. In the home of a cluster node, or with `--store`, the order covers every node of the database, and each is listed as acknowledged or silent.';

/** The flags that `halt`, `reduce` and `freeze` share. */
const HALT_ORDER_FLAGS: Flags = {
  reason: { type: 'string', value: 'TEXT', help: 'Reason to record and sign with the order' },
  key: { ...KEY.key, default: 'SKEIN_OPERATOR_KEY, or the key of the state directory' },
  ...HOME,
  ...ON_CLUSTER,
};

export const CONTROL: Commands = {
  halt: {
    usage: TARGET_USAGE,
    argumentsMax: 1,
    summary: 'Stop agents immediately',
    description: [
      'Kills the agents and everything that they started, even if their host is unresponsive. The halt is recorded on disk, and nothing that it covers starts until `skein resume halt/N` lifts it. Exits with 1 if a process did not confirm the stop, a peer in another state directory was not reached, or nothing matches the target.',
      TARGET_HELP,
    ],
    flags: {
      ...HALT_ORDER_FLAGS,
      kill: { type: 'boolean', help: 'Make the halt permanent: it can never be lifted' },
      list: { type: 'boolean', help: 'List the active halts, drains and freezes; stop nothing' },
    },
    commonFlags: ['reason', 'list', 'home'],
    examples: [
      ['skein halt', 'Stop everything'],
      ["skein halt agent/claude --reason 'leaked key'", 'Stop one agent in every run'],
      ['skein halt agent:support/refund --home /srv/app/.skein', 'Stop one agent of a fleet'],
      ['skein halt --list', 'See what is halted'],
    ],
    guide: 'guides/halt.md',
    load: async () => (await import('../halt/commands/halt.ts')).haltCommand,
  },
  cancel: {
    usage: '<task | message> | --all',
    argumentsMax: 1,
    summary: 'Cancel one task of a run, or one message of a fleet',
    description: [
      'For a task of a live run, stops its agent, discards its change and blocks the tasks that need it. That is final.',
      'For a message of a running fleet, aborts its handler, or removes it from the queue. Exits with 1 if the message has already ended or is unknown.',
      'If an open message and a task have the same id, the message is cancelled. `--run` selects the task.',
    ],
    flags: {
      run: {
        type: 'string',
        value: 'N',
        excludes: { flags: MESSAGE_ONLY_FLAGS },
        help: 'Run that has the task',
        default: 'the live run that has it',
      },
      all: {
        type: 'boolean',
        help: 'Cancel every unfinished message that matches, after a confirmation',
      },
      ...MESSAGE_FILTER,
      ...MESSAGE_STATE,
      'dry-run': { type: 'boolean', help: 'With `--all`: only say what would be cancelled' },
      yes: { type: 'boolean', needs: ['all'], help: 'With `--all`: do not ask for confirmation' },
      ...RUNNING_FLEET,
    },
    commonFlags: ['run', 'all', 'state', 'key', 'user', 'dry-run', 'yes', 'fleet'],
    examples: [
      ['skein cancel parser', 'Cancel a task of a live run'],
      [
        'skein cancel 4f1c09d2a7b34e6f8a5d0c1b2e3f4a5b',
        'Cancel a message by the id that skein send printed',
      ],
      ['skein cancel --all --key acme --state queued', 'Empty the queue of one key'],
    ],
    guide: 'guides/halt.md#cancel-one-task-or-message',
    load: async () => (await import('../fleet/commands/cancel.ts')).cancelCommand,
  },
  drill: {
    usage: '',
    argumentsMax: 0,
    summary: 'Test that a halt works on this machine',
    description: [
      'Starts test processes, halts them and reports how long each step took. Exits with 1 if a step failed or was too slow.',
    ],
    flags: HOME,
    examples: [['skein drill', 'Run a halt drill']],
    guide: 'guides/halt.md',
    load: async () => (await import('../halt/commands/drill.ts')).drillCommand,
  },
  operators: {
    usage: '[list | key FILE | set ROLE=KEY ...]',
    argumentsMax: 66,
    summary: 'Manage who may halt and resume',
    description: [
      'Any one operator can halt. Lifting a halt can require several operators with different roles.',
    ],
    subcommands: [
      ['list', 'List the operators and how many must agree (default)'],
      ['key <file>', 'Create a private key if the file is missing, and print its public key'],
      ['set <role=key>...', 'Replace the operators; the current operators must confirm'],
    ],
    flags: {
      needs: {
        type: 'string',
        value: 'M',
        accepts: integer(1, 99),
        subcommands: ['set'],
        help: 'set: number of different roles needed to lift a halt',
        default: '1',
      },
      ...forSubcommands(KEY, ['list', 'set']),
      ...HOME,
      ...ON_CLUSTER,
    },
    commonFlags: ['needs', 'key'],
    examples: [
      ['skein operators key ~/.skein-operator', 'Create your key'],
      [
        'skein operators set risk=$RISK_KEY compliance=$COMPLIANCE_KEY --needs 2',
        'Require two people to lift a halt',
      ],
    ],
    guide: 'guides/halt.md',
    load: async () => (await import('../halt/commands/operators.ts')).operatorsCommand,
  },
  lease: {
    usage: '[follow SOURCE | serve | end]',
    argumentsMax: 2,
    summary: "Apply another machine's halts to this machine",
    description: [
      'While this machine follows another, it works only under a lease that the other machine keeps renewing. A halt there, or a lost connection, stops the agents here within 2 seconds.',
    ],
    subcommands: [
      [
        'follow <source>',
        'Follow another clone, or a command that runs `skein lease serve`; keep it running',
      ],
      ['serve', 'Grant leases over standard input and output, or NATS'],
      ['end', 'Stop following, after confirmation'],
    ],
    flags: {
      ...HOME,
      nats: {
        type: 'string',
        value: 'URL',
        help: 'serve, follow: connect over this NATS server, with the same `realm.seed` on each machine',
      },
      'clock-bound': {
        type: 'string',
        value: 'MS',
        accepts: { ...number(0, Infinity), expected: 'a number of milliseconds', example: '100' },
        subcommands: ['follow'],
        help: 'follow: maximum offset between the two clocks. If it is above 250 or unknown, each lease is requested separately',
        default: 'unknown',
      },
      ...forSubcommands({ ...KEY, ...YES }, ['end']),
    },
    examples: [
      [
        "skein lease follow 'ssh main skein lease serve --home /srv/app/.skein'",
        'Follow a machine over SSH',
      ],
    ],
    guide: 'guides/halt.md',
    load: async () => (await import('../halt/commands/lease.ts')).leaseCommand,
  },
  policy: {
    usage:
      '[check | test | shadow | activate | rollback | explain | grant | accept] [folder | file]',
    argumentsMax: 2,
    summary: 'Check, test and activate authorization policies',
    description: [
      'Policies are Cedar rules that decide what each agent may do. The default folder is `policy` in the repository. Activation needs the signatures of two reviewers; `activate` exits with 3 until it has both.',
    ],
    subcommands: [
      ['check [folder]', 'Parse, validate and compile the policies (default)'],
      ['test [folder]', 'Run the test cases and measure their coverage'],
      ['shadow [folder]', 'Show which recorded decisions the policies would change'],
      ['activate [folder]', 'Sign the policies as a reviewer'],
      ['rollback', 'Return to the previous policies'],
      [
        'explain [file | decision]',
        'Explain test cases or a recorded decision; without an argument, show the activation history',
      ],
      ['grant [file]', 'Print a signed capability; with a file, delegate part of that capability'],
      ['accept <file>', 'Register a capability for a principal, signed by its holder'],
    ],
    flags: {
      coverage: {
        type: 'boolean',
        subcommands: ['test'],
        help: 'test: list the policies that no test case reaches',
      },
      last: {
        type: 'string',
        value: 'N',
        accepts: COUNT,
        subcommands: ['shadow'],
        help: 'shadow: number of recorded decisions to replay',
        default: '10000',
      },
      key: {
        type: 'string',
        value: 'FILE',
        subcommands: ['activate', 'rollback', 'grant', 'accept'],
        help: 'activate, rollback, grant, accept: your Ed25519 private key, in PEM format',
      },
      to: {
        type: 'string',
        value: 'KEY',
        subcommands: ['grant'],
        help: "grant: the recipient's public key, as a PEM file or in hexadecimal",
      },
      action: {
        type: 'string',
        multiple: true,
        value: 'NAME',
        subcommands: ['grant'],
        help: 'grant: permitted action, such as `order.intent.*`',
      },
      resource: {
        type: 'string',
        multiple: true,
        value: 'NAME',
        subcommands: ['grant'],
        help: 'grant: permitted resource, such as `venue:*`',
      },
      limit: {
        type: 'string',
        multiple: true,
        value: 'FIELD=N',
        subcommands: ['grant'],
        help: 'grant: maximum value of an input field',
      },
      hours: {
        type: 'string',
        value: 'N',
        accepts: COUNT,
        subcommands: ['grant'],
        help: 'grant: hours until the capability expires',
        default: '8',
      },
      as: {
        type: 'string',
        value: 'WHO',
        subcommands: ['accept'],
        help: 'accept: the principal, such as `agent:desk/trader`',
      },
      ...HOME,
      ...ON_CLUSTER,
    },
    commonFlags: ['coverage', 'last', 'key'],
    examples: [
      ['skein policy test --coverage', 'Test the policies'],
      ['skein policy activate --key reviewer.pem', 'Sign them as one of the reviewers'],
    ],
    guide: 'guides/policy.md#set-rules-that-code-cannot-remove',
    load: async () => (await import('../commands/policy.ts')).policyCommand,
  },
};

/** The ways to stop work other than `halt` and `cancel`. Only `skein help --all` lists them. */
export const FURTHER_CONTROLS: Commands = {
  reduce: {
    usage: TARGET_USAGE,
    argumentsMax: 1,
    summary: 'Drain: start no new agents, and let running work finish',
    description: [
      'Lets running work finish, and allows only operations that reduce the work in flight. Lift it with `skein resume halt/N`.',
      TARGET_HELP,
    ],
    flags: HALT_ORDER_FLAGS,
    commonFlags: ['reason', 'home'],
    examples: [['skein reduce run/12', 'Drain one run']],
    guide: 'guides/halt.md',
    load: async () => (await import('../halt/commands/reduce.ts')).reduceCommand,
  },
  freeze: {
    usage: TARGET_USAGE,
    argumentsMax: 1,
    summary: 'Pause new work until skein thaw',
    description: [
      'Lets running agents and handlers finish, and finished changes become ready. Nothing new starts until `skein thaw`: fleets and flows keep accepting messages, which wait.',
      TARGET_HELP,
    ],
    flags: HALT_ORDER_FLAGS,
    commonFlags: ['reason', 'home'],
    examples: [["skein freeze --reason 'release in progress'", 'Pause everything']],
    guide: 'guides/halt.md',
    load: async () => (await import('../halt/commands/freeze.ts')).freezeCommand,
  },
  thaw: {
    usage: TARGET_USAGE,
    argumentsMax: 1,
    summary: 'End a freeze',
    description: [
      'Ends the freeze of the target (default: `all`) after confirmation. A run that stopped during the freeze continues with `skein resume`.',
    ],
    flags: {
      reason: { type: 'string', value: 'TEXT', help: 'Reason for ending the freeze' },
      ...KEY,
      ...YES,
      ...HOME,
      ...ON_CLUSTER,
    },
    commonFlags: ['reason', 'yes', 'home'],
    examples: [['skein thaw all --yes', 'End a freeze from a script']],
    guide: 'guides/halt.md',
    load: async () => (await import('../halt/commands/thaw.ts')).thawCommand,
  },
};
