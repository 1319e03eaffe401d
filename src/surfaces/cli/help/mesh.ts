/**
 * The command table's entries for operating a mesh. Each entry is a `Command` (see `command.ts`): its help text, its flags, and a
 * `load` function that imports its implementation. In the help, a "module" is the file given to `skein mesh up --work`, which
 * defines what each agent does.
 */
import { custom, type FlagType, integer, oneOf, POSITIVE_NUMBER } from '../../shared/flag-types.ts';
import type { Commands } from './command.ts';
import { CAPABILITY, DELIVERY, FLEET, MEMBER_DELIVERY, MESH_FLAGS } from './mesh-flags.ts';

const STRATEGIES = ['pipelined', 'parallel', 'wave', 'priority-first'];
const STRATEGY_HELP =
  '`pipelined` (all together, 95 % must be ready), `parallel` (all together, 90 % suffice), `wave` (coordinators, then leads, then the rest) or `priority-first` (class by class)';

const STAGES = custom('a list of capabilities', 'database,reasoning', (text) => {
  const stages = text.split(',').map((stage) => stage.trim());
  return stages.includes('') ? null : stages;
});

/** The type of a `--strategy` flag. It accepts `STRATEGIES` and the command's `own` strategies. */
function strategy(...own: readonly string[]): FlagType {
  return oneOf([...own, ...STRATEGIES]);
}

const WHICH_MESH =
  'It addresses the standalone mesh if one is running, and otherwise the running fleet. `--fleet` or `--store` selects a fleet in any case.';

export const MESH: Commands = {
  mesh: {
    usage:
      '[status | members | token | register | public-key | act | clear | gather | revoke | up | down | freeze | thaw | add | exclude | include | calibrate | daily | kpis | incidents | conflicts | resolve | kill | jobs | answer | cancel | on-call | backup | restore | report | a sentence]',
    argumentsMax: 1000,
    summary: "Coordinate and administer the members of a fleet's mesh",
    description: [
      '`members`, `act` and `gather` address the named members of a running fleet, embedded or a cluster. A contract is its full type, or its name if that is unique. The data is JSON, or `-` for standard input.',
      '`status`, `freeze`, `thaw`, `daily`, `kpis`, `incidents`, `conflicts` and `report` work on either kind of mesh. `up` starts a standalone mesh: thousands of lightweight agents in one process. Agents form clusters, and clusters form sectors. A target is `mesh`, `sector/N`, `cluster/N` or `agent/N`.',
      'Instead of a subcommand you can give either kind of mesh a sentence such as "what\'s happening in sector 7?" or "route around them". A sentence is understood as a whole or refused, and a change runs only after "do it". No model is used unless you name one.',
    ],
    subcommands: [
      ['status [target]', 'Show health and open conflicts, or the members of a fleet (default)'],
      ['members', "List a fleet's members, with the mesh's mode, breakers and conflicts"],
      ['token <name>...', 'Create a token with which remote members of these names join; `sensor-*` is a prefix'],
      ['register <name> <url>', 'Make a serverless function a member, until `revoke` removes it'],
      ['public-key', "Print the key with which such a function verifies the fleet's requests"],
      ['act <contract> [json]', 'Have the members prepare an action and commit it at a common time'],
      ['clear <contract>', 'Delete the current values that `act --keep` has stored'],
      ['gather <contract> [json]', 'Ask the members, and print their answers until a quorum is reached'],
      ['revoke <name | key | token>...', 'Revoke a token, or the key of a member or external agent, and disconnect its members'],
      ['up', 'Start a standalone mesh in the foreground'],
      ['down', 'Stop the mesh'],
      ['freeze [target]', 'Accept no new work. For a fleet: quarantine a member, cluster or sector'],
      ['thaw [target]', 'End a freeze'],
      ['add [count]', 'Add agents (default: 1000)'],
      ['exclude <class> <capability>', 'Withdraw a capability from a class of agents'],
      ['include <class> <capability>', 'Restore that capability'],
      ['calibrate [target]', "Measure the agents' latency again"],
      ['daily', 'Run the daily health check'],
      ['kpis', 'Show the key performance indicators beside their targets'],
      ['incidents', 'List failures and how they were handled'],
      ['conflicts [target]', 'List conflicts between agents'],
      ['resolve <id> <text>', 'Record how a conflict was resolved'],
      ['kill <percent | target>', 'Kill agents to test recovery, as in `kill 1%`'],
      ['jobs [job]', 'List the delegated jobs, or follow one'],
      ['answer <job> <text>', 'Answer a job that was assigned to a person'],
      ['cancel <job>', 'Cancel a job'],
      ['on-call <name> [hours]', 'Set when a person takes jobs: `mon-fri 9:00-17:00`, `always` (default) or `off`'],
      ['backup <file>', "Save the mesh's state"],
      ['restore <file>', 'Restore it while the mesh is down'],
      ['report [file]', 'Write an HTML report (default: `mesh-report.html`)'],
    ],
    flags: MESH_FLAGS,
    commonFlags: ['at', 'quorum', 'timeout', 'member', 'label', 'fleet'],
    examples: [
      [`skein mesh act switch '{"version":2}' --at +30s`, 'Have every member switch in 30 seconds'],
      [`skein mesh gather vote '{"text":"ship?"}' --quorum 3`, 'Stop at three answers'],
      ['skein mesh up --agents 30000', 'Start a standalone mesh; use it from another terminal'],
      ['skein mesh kill 1%', 'Kill some agents and watch the mesh recover'],
      ['skein mesh conflicts --open --hours 24', "List the last day's unresolved conflicts"],
      ['skein mesh "heal sector 7"', 'Show a plan; `skein mesh "do it"` runs it'],
    ],
    guide: 'guides/mesh.md',
    load: async () => (await import('../mesh/commands/mesh.ts')).meshCommand,
  },
  broadcast: {
    usage: '<text>',
    argumentsMax: 1000,
    summary: 'Send a message to every agent of the mesh',
    description: [
      "Delivers the text to every agent, and counts who received it. A module's `commit` runs at the target time; its default export runs on receipt.",
      'In a fleet, the members that offer `Broadcast` or act on it receive the text, and the others are listed.',
      WHICH_MESH,
    ],
    flags: {
      strategy: { type: 'string', value: 'NAME', accepts: strategy(), help: `Delivery order: ${STRATEGY_HELP}` },
      ...DELIVERY,
      minutes: {
        type: 'string',
        value: 'N',
        accepts: POSITIVE_NUMBER,
        help: "Time limit in minutes for a module's calls",
        default: '0.5, or 10 for `prepare`',
      },
      ...MEMBER_DELIVERY,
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
      'Asks a question that has no side effects, and groups equal answers. In a fleet, the members that offer `Ask` answer.',
      WHICH_MESH,
    ],
    flags: {
      sample: {
        type: 'string',
        value: 'N',
        accepts: integer(1, Infinity),
        help: 'Number of agents to ask',
        default: '100, or 1 if they run an agent program',
      },
      capability: CAPABILITY,
      strategy: {
        type: 'string',
        value: 'NAME',
        accepts: strategy('gather'),
        help: `\`gather\` asks a sample. These ask every agent: ${STRATEGY_HELP}`,
        default: 'gather',
      },
      ...DELIVERY,
      minutes: {
        type: 'string',
        value: 'N',
        accepts: POSITIVE_NUMBER,
        help: 'Time limit in minutes',
        default: '2 for a module, 30 for a program',
      },
      hedge: {
        type: 'boolean',
        excludes: { flags: ['at'] },
        help: "Repeat a module's slowest calls on standbys; only if a second call does no harm",
      },
      ...MEMBER_DELIVERY,
    },
    commonFlags: ['to', 'quorum', 'label', 'timeout', 'fleet'],
    examples: [
      ["skein ask 'Which schema version do you use?' --sample 500", 'Ask 500 agents'],
      ["skein ask 'Approve the release?' --quorum 95% --minutes 5", 'Stop when 95 % have answered'],
    ],
    guide: 'guides/mesh.md#broadcast-ask-and-delegate',
    load: async () => (await import('../mesh/commands/ask.ts')).askCommand,
  },
  delegate: {
    usage: '<task>',
    argumentsMax: 1000,
    summary: 'Give a task to the best-suited agent of the mesh',
    description: [
      'Assigns the task to one agent, which may run an agent program or be a person on call, and waits for the answer. After Ctrl-C the job continues; `skein mesh jobs` lists it.',
      'In a fleet, the task goes to the member that offers `Delegate` and will probably answer first. Repeat the command with the same `--key` to get its result.',
      WHICH_MESH,
    ],
    flags: {
      capability: CAPABILITY,
      stages: {
        type: 'string',
        value: 'NAME,..',
        accepts: STAGES,
        help: "Run one agent per capability in sequence; each receives the previous agent's answer",
      },
      strategy: {
        type: 'string',
        value: 'NAME',
        accepts: strategy('direct', 'pipeline'),
        help: `\`direct\` picks one agent, and \`pipeline\` follows --stages. These give the task to every agent: ${STRATEGY_HELP}`,
        default: 'direct',
      },
      ...DELIVERY,
      minutes: {
        type: 'string',
        value: 'N',
        accepts: POSITIVE_NUMBER,
        help: 'Time limit in minutes',
        default: '30 for a program, 60 for a person',
      },
      key: { type: 'string', value: 'KEY', help: 'Fleet: idempotency key: a repeat returns the first result' },
      ...MEMBER_DELIVERY,
    },
    commonFlags: ['to', 'label', 'key', 'timeout', 'fleet'],
    examples: [
      ["skein delegate 'Why did orders drop?' --capability database", 'Pick an agent by capability'],
      ["skein delegate 'Why did orders drop?' --stages database,reasoning", 'Chain two agents'],
    ],
    guide: 'guides/mesh.md#broadcast-ask-and-delegate',
    load: async () => (await import('../mesh/commands/delegate.ts')).delegateCommand,
  },
  heal: {
    usage: '[sector/N | cluster/N | agent/N | mesh | member]',
    argumentsMax: 1,
    summary: 'Restart the failed agents of a mesh, or end a quarantine',
    description: [
      'Restarts failed agents, replays earlier broadcasts to them and closes circuit breakers. The default target is the whole mesh.',
      "With the name of a fleet's member, ends its quarantine. If only a fleet is running, the default is all of its members.",
    ],
    flags: { 'dry-run': { type: 'boolean', help: 'Show the plan without applying it' }, ...FLEET },
    commonFlags: ['dry-run', 'fleet'],
    examples: [
      ['skein heal gateway@node1', 'Invite a quarantined member again'],
      ['skein heal sector/12', 'Heal one sector'],
    ],
    guide: 'reference/mesh-resilience.md',
    load: async () => (await import('../mesh/commands/heal.ts')).healCommand,
  },
  top: {
    usage: '',
    argumentsMax: 0,
    summary: 'Watch the mesh in the terminal',
    description: [
      'Shows agents, event loops and slow operations, refreshed every second. When piped, prints one snapshot.',
      "For a fleet, it shows the mesh's mode, the sectors, the agents' queues and the spending.",
      WHICH_MESH,
    ],
    flags: { once: { type: 'boolean', help: 'Print one snapshot and exit' }, ...FLEET },
    commonFlags: ['once', 'fleet'],
    examples: [['skein top', 'Watch until Ctrl-C']],
    guide: 'reference/mesh-operations.md',
    load: async () => (await import('../mesh/commands/top.ts')).topCommand,
  },
};
