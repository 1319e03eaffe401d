/** The command table's entries for operating a fleet's mesh. */
import { custom, integer } from '../../shared/flag-types.ts';
import type { Commands } from './command.ts';
import { AT, CAPABILITY, DELIVERY, ENOUGH, FLEET, MESH_FLAGS } from './mesh-flags.ts';

export const MESH: Commands = {
  mesh: {
    usage:
      '[status | members | token | register | public-key | act | clear | gather | revoke | freeze | thaw | exclude | include | calibrate | on-call | daily | kpis | incidents | conflicts | resolve | report | a sentence]',
    argumentsMax: 1000,
    summary: "Coordinate and administer the members of a fleet's mesh",
    description: [
      'Addresses the members of a running fleet, embedded or a cluster. A contract is its full type, or its name if that is unique. The data is JSON, or `-` for standard input.',
      'Instead of a subcommand you can give a sentence such as "which members are slowest?" or "route around them". A sentence is understood as a whole or refused, and a change runs only after "do it". No model is used unless you name one.',
    ],
    subcommands: [
      [
        'status [target]',
        'List the members, or those of an agent, cluster, sector or class (default)',
      ],
      ['members', "List a fleet's members, with the mesh's mode, breakers and conflicts"],
      [
        'token <name>...',
        'Create a token with which remote members of these names join; `sensor-*` is a prefix',
      ],
      ['register <name> <url>', 'Make a serverless function a member, until `revoke` removes it'],
      ['public-key', "Print the key with which such a function verifies the fleet's requests"],
      [
        'act <contract> [json]',
        'Have the members prepare an action and commit it at a common time',
      ],
      ['clear <contract>', 'Delete the current values that `act --keep` has stored'],
      [
        'gather <contract> [json]',
        'Ask the members, and print their answers until a quorum is reached',
      ],
      [
        'revoke <name | key | token>...',
        'Revoke a token, or the key of a member or external agent, and disconnect its members',
      ],
      ['freeze [target]', 'Quarantine a member, cluster or sector'],
      ['thaw [target]', 'End a quarantine'],
      [
        'exclude [class capability]',
        'Give a class of members no work of a capability, or list the exclusions',
      ],
      ['include <class> <capability>', 'End that exclusion'],
      [
        'calibrate [target]',
        "Discard the members' measured times, so that they are measured again",
      ],
      [
        'on-call [name] [hours]',
        'List who is on call, or set hours: `mon-fri 9:00-17:00`, `always` (default), `off` or `declared`',
      ],
      ['daily', 'Run the daily health check'],
      ['kpis', 'Show the key performance indicators beside their targets'],
      ['incidents', 'List failures and how they were handled'],
      ['conflicts [target]', 'List conflicts between members'],
      [
        'resolve <member> <text>',
        "Record how a member's conflict was resolved, and end its quarantine",
      ],
      ['report [file]', 'Write an HTML report (default: `mesh-report.html`)'],
    ],
    flags: MESH_FLAGS,
    commonFlags: ['at', 'quorum', 'timeout', 'member', 'label', 'fleet'],
    examples: [
      [`skein mesh act switch '{"version":2}' --at +30s`, 'Have every member switch in 30 seconds'],
      [`skein mesh gather vote '{"text":"ship?"}' --quorum 3`, 'Stop at three answers'],
      ['skein mesh conflicts --open --hours 24', "List the last day's unresolved conflicts"],
      ['skein mesh "heal gateway"', 'Show a plan; `skein mesh "do it"` runs it'],
    ],
    guide: 'guides/mesh.md',
    load: async () => (await import('../mesh/commands/mesh.ts')).meshCommand,
  },
  broadcast: {
    usage: '<text>',
    argumentsMax: 1000,
    summary: 'Send a message to every member of the mesh',
    description: [
      'The members that offer `Broadcast` or act on it receive the text, and the others are listed.',
    ],
    flags: {
      at: AT,
      quorum: ENOUGH,
      ...DELIVERY,
    },
    commonFlags: ['to', 'at', 'label', 'timeout', 'fleet'],
    examples: [["skein broadcast 'Use the new price list' --at +30s", 'Take effect in 30 seconds']],
    guide: 'guides/mesh.md#broadcast-ask-and-delegate',
    load: async () => (await import('../mesh/commands/broadcast.ts')).broadcastCommand,
  },
  ask: {
    usage: '<question>',
    argumentsMax: 1000,
    summary: 'Ask a sample of the mesh a question',
    description: [
      'Asks a question that has no side effects, and groups equal answers. The members that offer `Ask` answer.',
    ],
    flags: {
      sample: {
        type: 'string',
        value: 'N',
        accepts: integer(1, Infinity),
        help: 'Number of members to ask',
        default: '100',
      },
      capability: CAPABILITY,
      quorum: ENOUGH,
      hedge: {
        type: 'boolean',
        help: 'Call the slowest members a second time; all must be idempotent',
      },
      ...DELIVERY,
    },
    commonFlags: ['to', 'quorum', 'label', 'timeout', 'fleet'],
    examples: [
      ["skein ask 'Which schema version do you use?' --sample 500", 'Ask 500 members'],
      ["skein ask 'Approve the release?' --quorum 95% --minutes 5", 'Stop when 95 % have answered'],
    ],
    guide: 'guides/mesh.md#broadcast-ask-and-delegate',
    load: async () => (await import('../mesh/commands/ask.ts')).askCommand,
  },
  delegate: {
    usage: '<task>',
    argumentsMax: 1000,
    summary: 'Give a task to the best-suited member of the mesh',
    description: [
      'The task goes to the member that offers `Delegate` and will probably answer first. Repeat the command with the same `--key` to get its result.',
    ],
    flags: {
      capability: CAPABILITY,
      stages: {
        type: 'string',
        value: 'NAME,..',
        accepts: custom('capabilities separated by commas', 'database,reasoning', (text) => {
          const stages = text.split(',').map((stage) => stage.trim());
          return stages.includes('') ? null : stages;
        }),
        excludes: { flags: ['capability'], because: 'each stage is a capability' },
        help: 'Pass the task through one member of each capability in turn; each gets the previous answer',
      },
      key: {
        type: 'string',
        value: 'KEY',
        help: 'Idempotency key: a repeat returns the first result',
      },
      ...DELIVERY,
    },
    commonFlags: ['to', 'label', 'key', 'timeout', 'fleet'],
    examples: [
      [
        "skein delegate 'Why did orders drop?' --capability database",
        'Pick a member by capability',
      ],
      ["skein delegate 'Why did orders drop?' --stages database,reasoning", 'Run a pipeline'],
    ],
    guide: 'guides/mesh.md#broadcast-ask-and-delegate',
    load: async () => (await import('../mesh/commands/delegate.ts')).delegateCommand,
  },
  heal: {
    usage: '[member | agent | cluster | sector]',
    argumentsMax: 1,
    summary: 'End the quarantine of members of the mesh',
    description: [
      'Ends the quarantine of members and closes their circuit breakers. The default is the whole mesh.',
    ],
    flags: { 'dry-run': { type: 'boolean', help: 'Show the plan without applying it' }, ...FLEET },
    commonFlags: ['dry-run', 'fleet'],
    examples: [['skein heal gateway@node1', 'Invite a quarantined member again']],
    guide: 'reference/mesh.md#health-and-quarantine',
    load: async () => (await import('../mesh/commands/heal.ts')).healCommand,
  },
  top: {
    usage: '',
    argumentsMax: 0,
    summary: 'Watch the mesh in the terminal',
    description: [
      "Shows the mesh's mode, the sectors, the agents' queues and the spending, refreshed every second. When piped, prints one snapshot.",
    ],
    flags: { once: { type: 'boolean', help: 'Print one snapshot and exit' }, ...FLEET },
    commonFlags: ['once', 'fleet'],
    examples: [['skein top', 'Watch until Ctrl-C']],
    guide: 'reference/mesh.md',
    load: async () => (await import('../mesh/commands/top.ts')).topCommand,
  },
};
