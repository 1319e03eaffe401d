/**
 * The command table's entries for memory, flows, contracts and simulation, and for the servers that
 * other programs connect to. Each entry is a `Command` (see `command.ts`): its help text, its
 * flags, and a `load` function that imports its implementation.
 *
 * In a flag, `accepts` is the type that validates the value. `acceptsIn` replaces that type for a
 * subcommand, and null there turns validation off. `custom(expected, example, parse)` defines a
 * type whose `parse` returns null for invalid text.
 */
import type { FaultClass } from '../../../features/simulate/index.ts';
import {
  COUNT,
  custom,
  HTTP_URL,
  integer,
  ADDRESS,
  DATE,
  number,
  oneOf,
  type Pair,
  timeout,
} from '../../shared/flag-types.ts';
import {
  CLUSTER,
  forSubcommands,
  ON_CLUSTER_FLEET,
  HOME,
  NO_SUBCOMMAND,
  RUN,
  YES,
} from '../../shared/flags.ts';
import type { Commands } from './command.ts';

const SERVED_RUN: typeof RUN = {
  ...RUN,
  'max-cost-day': { ...RUN['max-cost-day']!, default: '20' },
};

/** The flags with which `skein mcp` and `skein a2a` select a fleet to offer to their clients. */
const EXPOSED_FLEET = {
  fleet: { type: 'string', value: 'NAME', help: 'Let clients send messages to this running fleet' },
  store: CLUSTER['store']!,
  nats: CLUSTER['nats']!,
  ...HOME,
} as const;

/**
 * The kinds of fault that the simulator injects. This is a record rather than a list, so that the
 * compiler checks that it has every `FaultClass`. Importing only that type avoids loading the
 * simulator.
 */
const FAULTS: Readonly<Record<FaultClass, true>> = {
  crash: true,
  disk: true,
  network: true,
  partition: true,
  clog: true,
  clock: true,
  halt: true,
  activity: true,
  delay: true,
};

const FAULT_CLASSES = custom(
  `a list of the fault classes ${Object.keys(FAULTS).join(', ')}`,
  'disk,clock',
  (text) => {
    const names = text.split(',').filter((name) => name !== '');
    return names.every((name) => Object.hasOwn(FAULTS, name)) ? names : null;
  },
);

const INCIDENTS = custom('the word none or incident indexes', '0,3', (text) =>
  text === 'none' ? [] : /^\d{1,4}(,\d{1,4})*$/.test(text) ? text.split(',').map(Number) : null,
);

// These three limits are copies of constants in the features, because importing them would load
// those features at every start. A test compares them with the originals.
const CONSENSUS_MS_MAX = 300_000;
const SIMULATED_HOSTS_MAX = 32;
const SIMULATED_AGENTS_MAX = 100_000;

const KV_BUDGET = custom('a number of tokens in digits only, or "auto"', '131072', (text) =>
  text === 'auto' ? text : /^[1-9]\d{0,11}$/.test(text) ? Number(text) : null,
);

const WEIGHT = custom<Pair<number>>('CLIENT=N with N from 0.01 to 100', 'senior=3', (text) => {
  const [, client, digits = ''] = /^(.+)=([\d.]+)$/.exec(text) ?? [];
  const weight = number(0.01, 100).parse(digits);
  return client === undefined || weight === null ? null : [client, weight];
});

const PERCENTAGE = { ...number(0, 100), expected: 'a percentage from 0 to 100', example: '80' };

export const MEMORY_AND_FLOWS: Commands = {
  memory: {
    usage:
      '[learn | revise | recall | list | import | export | sync | conflicts | resolve | share | accept | scopes | stats | gc | embed | forget | card | encrypt | seal | revoke | rekey | checkpoint | serve | group | vote | agreement] [words...]',
    argumentsMax: 1000,
    summary: 'Store, search and synchronize shared memory',
    description: [
      'Memory holds what people and agents have learned. `skein run` adds what it learns about the repository, and uses that when it plans.',
      'Works on a memory that a running program or fleet has open, except for `rekey`, `forget --scope` and `forget --all`.',
      'Set `SKEIN_MEMORY_KEY` to encrypt memory on disk, and `SKEIN_EMBEDDINGS_URL` and `SKEIN_EMBEDDINGS_MODEL` for semantic recall.',
    ],
    subcommands: [
      ['stats', 'Show size, conflicts and replicas (default)'],
      ['learn <text>', 'Store a memory'],
      ['revise <id> <text>', 'Replace the text of a memory'],
      ['recall <words>', 'Search the memories'],
      ['list', 'List the memories, newest first'],
      [
        'import <path...>',
        'Import JSON Lines, Markdown notes or folders of notes; `-` reads standard input',
      ],
      [
        'export [file]',
        'Write the memories as JSON Lines or Markdown, by default to standard output',
      ],
      [
        'forget [id...]',
        'Erase memories with their copies, the local copy of a `--scope`, or `--all`',
      ],
      [
        'sync <replica>',
        'Synchronize with another clone, or with a command that runs `skein memory serve`',
      ],
      ['serve', 'Answer a `sync` over standard input and output'],
      ['conflicts', 'List memories that contradict each other'],
      [
        'resolve <id> <choice>',
        'Resolve a conflict with the number of a side, `both`, `newest`, `local`, `remote`, `highest-confidence`, `merge`, or new text',
      ],
      ['share <id>', 'Copy a memory to another `--scope`, or offer it to an agent (`--with`)'],
      ['accept [number]', 'List the memories that others offer, or accept one'],
      ['scopes', 'List the scopes'],
      ['gc', 'Erase old archived memories and compact the log'],
      ['embed', 'Embed the memories that semantic recall does not cover yet'],
      ['card', "Print this replica's public identity, for use with `encrypt`"],
      ['encrypt <name>', 'Create an end-to-end encrypted scope, or add members and relays to it'],
      ['revoke <card>', 'Remove a member from an encrypted `--scope`'],
      ['rekey', 'Rotate the on-disk encryption keys; `SKEIN_MEMORY_NEW_KEY` sets a new passphrase'],
      [
        'checkpoint [checkpoint]',
        "Print a checkpoint of a scope, or compare with another replica's",
      ],
      [
        'group <protocol>',
        'Join a consensus group that decides universal memories by `raft`, `paxos` or `pbft`',
      ],
      [
        'vote',
        "Keep this member of a consensus group running, so that it can decide the others' proposals",
      ],
      [
        'agreement <id>',
        'Wait for the outcome of a proposal; exits with 1 if it lost, and 4 without a quorum',
      ],
    ],
    flags: {
      tag: {
        type: 'string',
        multiple: true,
        value: 'TAG',
        subcommands: ['learn', 'revise', 'recall', 'list', 'import', 'export'],
        help: 'learn, revise, import: add this tag; recall, list, export: filter by it',
      },
      fact: {
        type: 'string',
        value: 'A = B',
        subcommands: ['learn', 'revise'],
        help: 'learn, revise: a single-valued fact, which ends your earlier value of A',
      },
      confidence: {
        type: 'string',
        value: 'PERCENT',
        acceptsIn: { learn: PERCENTAGE, revise: PERCENTAGE },
        subcommands: ['learn', 'revise', 'recall', 'accept'],
        help: 'learn, revise: your confidence; recall: minimum confidence; accept: how far you trust the offer',
      },
      scope: {
        type: 'string',
        value: 'SCOPE',
        choices: ['instance', 'agent', 'universal'],
        subcommands: [
          'learn',
          'recall',
          'conflicts',
          'forget',
          'sync',
          'serve',
          'share',
          'revoke',
          'checkpoint',
          'import',
          'export',
        ],
        help: '`instance`, `agent`, `universal`, `collective/ID`, or the name of an encrypted scope',
      },
      user: {
        type: 'string',
        value: 'ID',
        subcommands: ['learn', 'revise', 'recall', 'list', 'import', 'export', 'forget'],
        help: "learn, revise, recall, list, import, export: use this end user's memories; forget: erase them all",
      },
      limit: {
        type: 'string',
        value: 'N',
        subcommands: ['recall', 'list'],
        help: 'recall, list: maximum number of results, at most 100 for recall',
        default: '10 for recall, all for list',
      },
      hops: {
        type: 'string',
        value: 'N',
        subcommands: ['recall'],
        help: 'recall: number of links to follow, 0 to 3',
        default: '1',
      },
      days: {
        type: 'string',
        value: 'N',
        subcommands: ['recall', 'gc'],
        help: 'recall: only the last N days; gc: erase what was archived more than N days ago',
        default: 'no limit for recall, 90 for gc',
      },
      archived: {
        type: 'boolean',
        subcommands: ['recall'],
        help: 'recall: include archived memories',
      },
      with: {
        type: 'string',
        value: 'AGENT',
        subcommands: ['share'],
        help: 'share: the recipient, as `agent:REALM/NAME`',
      },
      redact: {
        type: 'string',
        multiple: true,
        value: 'WORD',
        subcommands: ['share'],
        help: 'share: remove this word, and personal data, from the copy',
      },
      trust: {
        type: 'string',
        multiple: true,
        value: 'CARD',
        subcommands: ['sync', 'serve'],
        help: 'sync, serve: accept only the peer with this card, or `any`',
        default: 'known peers on a network socket, else any',
      },
      pair: {
        type: 'boolean',
        subcommands: ['sync', 'serve'],
        excludes: { flags: ['scope'], because: 'pairing syncs the private scope' },
        help: 'sync, serve: the peer is your own replica, so sync your private scope with it from now on',
      },
      'on-conflict': {
        type: 'string',
        value: 'CMD',
        subcommands: ['sync'],
        help: 'sync: command that reads a conflict as JSON and prints a choice, as for `resolve`',
      },
      text: {
        type: 'string',
        value: 'TEXT',
        subcommands: ['resolve'],
        help: 'resolve: the corrected text, even if it looks like a choice',
      },
      append: {
        type: 'boolean',
        subcommands: ['import'],
        help: 'import: keep what the same notes said before',
      },
      format: {
        type: 'string',
        value: 'FORMAT',
        accepts: oneOf(['jsonl', 'markdown']),
        subcommands: ['import', 'export'],
        help: 'import, export: `jsonl` or `markdown`',
        default: "by the file's extension",
      },
      force: {
        type: 'boolean',
        subcommands: ['export'],
        help: 'export: replace the file if it exists',
      },
      member: {
        type: 'string',
        multiple: true,
        value: 'CARD',
        subcommands: ['encrypt', 'group'],
        help: 'encrypt: a replica that can read the scope; group: a member, by its card or a host name in this state directory',
      },
      quorum: {
        type: 'string',
        value: 'N',
        accepts: { ...COUNT, example: '3' },
        subcommands: ['group'],
        help: 'group: how many members must agree',
        default: 'a majority; for pbft, 2f + 1',
      },
      consensus: {
        type: 'boolean',
        subcommands: ['learn'],
        help: 'learn: propose it to the consensus group, and wait as `agreement` does',
      },
      replaces: {
        type: 'string',
        value: 'ID',
        subcommands: ['learn'],
        help: 'learn --consensus: the agreed memory that this fact replaces',
      },
      timeout: {
        type: 'string',
        value: 'TIME',
        accepts: timeout(CONSENSUS_MS_MAX),
        subcommands: ['learn', 'agreement'],
        help: 'learn --consensus, agreement: how long to wait for a quorum',
        default: '10s',
      },
      nats: {
        type: 'string',
        value: 'URL',
        subcommands: ['learn', 'agreement', 'vote'],
        help: 'learn --consensus, agreement, vote: NATS servers that connect the members',
        default: 'SKEIN_NATS, or else only this state directory',
      },
      relay: {
        type: 'string',
        multiple: true,
        value: 'CARD',
        subcommands: ['encrypt'],
        help: 'encrypt: a replica that stores the scope but cannot read it',
      },
      all: {
        type: 'boolean',
        subcommands: ['forget'],
        help: 'forget: delete every memory of the state directory, or that of --host',
      },
      host: {
        type: 'string',
        value: 'NAME',
        help: "The memory that a program opened with this `host` option, or a fleet's name",
        default:
          'all memories for recall, list, revise and forget; otherwise the unnamed or only one',
      },
      ...HOME,
    },
    commonFlags: ['tag', 'fact', 'scope', 'user', 'limit', 'host'],
    examples: [
      ["skein memory learn 'The build needs Node 24' --fact 'node version = 24'", 'Store a fact'],
      ['skein memory recall node version', 'Search'],
      ['skein memory import CLAUDE.md notes/', 'Import Markdown notes'],
      [
        "skein memory sync 'ssh build skein memory serve --home /srv/app/.skein'",
        'Synchronize over SSH',
      ],
    ],
    guide: 'guides/memory.md',
    load: async () => (await import('../memory/command.ts')).memoryCommand,
  },
  flow: {
    usage: '[list | show | replay | promote | rollback] [flow] [agent | module], or fuzz [module]',
    argumentsMax: 3,
    summary: 'Inspect, replay and fuzz flows; manage canary releases',
    description: [
      'Works on the queues and agents of fleets, whether or not they are running. `replay` and `fuzz` exit with 1 when they find a difference or a failure.',
    ],
    subcommands: [
      ['list', 'List the flows with their message counts and latency (default)'],
      ['show <flow>', "Show a flow's agents and canaries"],
      [
        'replay <flow> <module>',
        "Replay recorded messages through the module's fleet or agents and compare the results",
      ],
      ['fuzz <module>', "Test the module's agents with generated messages"],
      ['promote <flow> <agent>', "Send all messages to the agent's canary version"],
      ['rollback <flow> <agent>', "Send all messages to the agent's previous version"],
    ],
    flags: {
      ...HOME,
      ...ON_CLUSTER_FLEET,
      agent: {
        type: 'string',
        value: 'NAME',
        subcommands: ['replay', 'fuzz'],
        help: 'replay, fuzz: only this agent of the module',
      },
      next: {
        type: 'boolean',
        subcommands: ['replay'],
        help: "replay: use each agent's canary version",
      },
      from: {
        type: 'string',
        value: 'TIME',
        accepts: DATE,
        subcommands: ['replay'],
        help: 'replay: only messages completed at or after this time, such as 2026-01-31T09:00Z',
      },
      to: {
        type: 'string',
        value: 'TIME',
        accepts: DATE,
        subcommands: ['replay'],
        help: 'replay: only messages completed before this time, such as 2026-01-31T09:00Z',
      },
      seed: {
        type: 'string',
        value: 'TEXT',
        subcommands: ['fuzz'],
        help: 'fuzz: random seed',
        default: '1',
      },
      messages: {
        type: 'string',
        value: 'N',
        accepts: { ...integer(1, 10_000_000), example: '2000' },
        subcommands: ['fuzz'],
        help: 'fuzz: number of messages per agent',
        default: '2000',
      },
      ...forSubcommands(YES, ['promote']),
    },
    commonFlags: ['agent', 'next', 'from', 'to', 'seed', 'messages'],
    examples: [
      ['skein flow show orders', 'Show one flow'],
      ['skein flow replay orders ./agents.ts', 'Test changed agents against recorded messages'],
    ],
    guide: 'reference/fleets.md#pipelines-and-state',
    load: async () => (await import('../commands/flow.ts')).flowCommand,
  },
  contracts: {
    usage: '[list | show | check | asyncapi] [name | file] [name | file]',
    argumentsMax: 3,
    summary: 'List message contracts and check their compatibility',
    description: [
      'A contract is the schema and the delivery guarantees of one message type. This command needs no repository.',
    ],
    subcommands: [
      ['list', 'List the built-in contracts (default)'],
      ['show <name>', 'Show a contract and its JSON Schema'],
      [
        'check <old> <new>',
        'Compare two contracts or JSON Schema files; exit with 1 if the change needs a new version',
      ],
      [
        'asyncapi [fleet file]',
        "Print the built-in contracts, or a fleet's, as an AsyncAPI 3.1 document",
      ],
    ],
    flags: {},
    examples: [
      ['skein contracts check old.json new.json', 'Check whether a schema change is compatible'],
    ],
    guide: 'reference/fleets.md#contracts',
    load: async () => (await import('../commands/contracts.ts')).contractsCommand,
  },
  simulate: {
    usage: '[fleet file]',
    argumentsMax: 1,
    summary: 'Simulate a fleet or Skein itself under faults',
    description: [
      'With a fleet file, runs its handlers in virtual time, first without faults and then with crashes, duplicates and delays, and exits with 1 if the results differ or an input becomes a dead letter. The handlers really run, including their calls to outside services.',
      'Without one, simulates hosts and agents in virtual time, injects faults and checks invariants. The same seed always gives the same run. If an invariant fails, prints a smaller command that reproduces the failure and exits with 1.',
    ],
    flags: {
      // With a fleet file as the argument, the seed must be a number (`accepts`). Without one, it
      // may be any word.
      seed: {
        type: 'string',
        value: 'SEED',
        accepts: COUNT,
        acceptsIn: { [NO_SUBCOMMAND]: null },
        help: 'Random seed: a number or a word',
        default: '1',
      },
      seeds: {
        type: 'string',
        value: 'N',
        accepts: COUNT,
        acceptsIn: { [NO_SUBCOMMAND]: integer(1, 10_000_000) },
        help: 'Number of consecutive seeds to run',
        default: '1, or 20 with a fleet file',
      },
      input: {
        type: 'string',
        value: 'FILE',
        help: 'With a fleet file: the inputs, one `{"type", "data"}` object per line',
        default: 'generated from the contracts',
      },
      messages: {
        type: 'string',
        value: 'N',
        accepts: COUNT,
        help: 'With a fleet file: the number of inputs to generate',
        default: '10',
      },
      hosts: {
        type: 'string',
        value: 'N',
        accepts: integer(2, SIMULATED_HOSTS_MAX),
        showsRange: true,
        help: 'Number of hosts',
        default: '3 to 8, chosen by the seed',
      },
      agents: {
        type: 'string',
        value: 'N',
        accepts: {
          ...integer(1, SIMULATED_AGENTS_MAX),
          example: '300',
        },
        showsRange: true,
        help: 'Total number of agents',
        default: '300',
      },
      storm: {
        type: 'string',
        value: 'MS',
        accepts: { ...integer(1, 3_600_000), example: '36000' },
        showsRange: true,
        help: 'Duration of fault injection, in simulated milliseconds',
        default: '36000',
      },
      without: {
        type: 'string',
        value: 'CLASS,..',
        choices: Object.keys(FAULTS),
        accepts: FAULT_CLASSES,
        help: `Fault classes to disable: ${Object.keys(FAULTS).join(', ')}`,
      },
      only: {
        type: 'string',
        value: 'N,..',
        accepts: INCIDENTS,
        help: 'Inject only the incidents with these indexes, or `none`',
      },
      codec: {
        type: 'boolean',
        help: 'Encode and sign messages with the real codec; otherwise one seed in a hundred does',
      },
      trace: { type: 'boolean', help: 'Print every event' },
    },
    commonFlags: ['seed', 'seeds', 'input', 'messages', 'trace'],
    examples: [
      ['skein simulate fleet.ts', 'Test your fleet under 20 seeds'],
      ['skein simulate --seeds 100', 'Run seeds 1 to 100'],
      ['skein simulate --seed 7 --without disk,clock --trace', 'Trace one seed with fewer faults'],
    ],
    guide: 'guides/testing.md',
    load: async () => (await import('../commands/simulate.ts')).simulateCommand,
  },
};

export const INTEGRATIONS: Commands = {
  mcp: {
    usage: '',
    argumentsMax: 0,
    summary: 'Serve Skein as tools over the Model Context Protocol',
    description: [
      'Runs an MCP server on standard input and output. The client can check a change, inspect runs, use memory and halt agents. With `--run` it can also start runs, which use the agents and limits of this command line. With `--fleet` it has a tool for each contract that the fleet accepts. Needs the package `@modelcontextprotocol/server`.',
    ],
    flags: {
      run: {
        type: 'boolean',
        help: 'Let the client start runs. The flags of `skein run` apply only with this flag',
      },
      ...EXPOSED_FLEET,
      ...SERVED_RUN,
    },
    commonFlags: ['run', 'fleet', 'agent', 'check', 'max-cost'],
    examples: [
      ['skein mcp', 'Serve the tools that start no agent'],
      [
        'skein mcp --run --agent claude --max-cost 5',
        'Also allow runs, each with a budget of 5 USD',
      ],
      ['skein mcp --fleet shop', 'Also offer the contracts of the running fleet shop'],
    ],
    guide: 'reference/http-api.md#mcp',
    load: async () => (await import('../commands/mcp.ts')).mcpCommand,
  },
  a2a: {
    usage: '',
    argumentsMax: 0,
    summary: 'Accept tasks over the Agent2Agent protocol',
    description: [
      'Runs an A2A server until Ctrl-C, and prints its URL and bearer token. Each task becomes a run with the agents and limits of this command line, and the client receives the patch that passed the checks. With `--fleet`, each task becomes a message of that fleet instead. Needs the package `@a2a-js/sdk`.',
    ],
    flags: {
      listen: {
        type: 'string',
        value: '[HOST:]PORT',
        accepts: ADDRESS,
        help: 'Address to listen on',
        default: '127.0.0.1, any free port',
      },
      'public-url': {
        type: 'string',
        value: 'URL',
        accepts: HTTP_URL,
        help: 'URL that the agent card advertises, such as that of a proxy',
        default: 'the listening address',
      },
      ...EXPOSED_FLEET,
      ...SERVED_RUN,
    },
    commonFlags: ['listen', 'public-url', 'fleet', 'agent', 'check', 'max-cost'],
    examples: [
      ['skein a2a --agent claude --max-cost 5 --listen 4100', 'Accept tasks on port 4100'],
      ['skein a2a --fleet shop', 'Offer the contracts of the running fleet shop as skills'],
    ],
    guide: 'reference/http-api.md#a2a',
    load: async () => (await import('../commands/a2a.ts')).a2aCommand,
  },
  models: {
    usage: 'serve <address...>',
    argumentsMax: 65,
    summary: 'Load-balance your model servers behind one URL',
    description: [
      'Routes OpenAI-compatible requests to your own servers (vLLM, SGLang, llama.cpp), preferring the server that has the prompt cached. API keys are forwarded and never stored. The same port serves `/metrics`, `/healthz` and `/readyz`.',
    ],
    subcommands: [['serve <address...>', 'Serve up to 64 model servers until Ctrl-C']],
    flags: {
      listen: {
        type: 'string',
        value: '[HOST:]PORT',
        accepts: ADDRESS,
        help: 'Address to listen on; port 0 picks a free port, and host 0.0.0.0 admits other machines',
        default: '127.0.0.1:4321',
      },
      'at-once': {
        type: 'string',
        value: 'N',
        accepts: { ...integer(1, Number.MAX_SAFE_INTEGER), example: '32' },
        help: 'Maximum number of concurrent requests per server; further requests are queued fairly among clients',
        default: '32',
      },
      'kv-budget': {
        type: 'string',
        multiple: true,
        value: 'TOKENS',
        accepts: KV_BUDGET,
        help: "Admit requests only while their tokens fit into this much of a server's KV cache; `auto` asks the server. Give it once, or once for each server",
      },
      weight: {
        type: 'string',
        multiple: true,
        value: 'CLIENT=N',
        accepts: WEIGHT,
        needs: ['kv-budget'],
        help: 'Give a client N times the usual share of the KV cache when requests have to wait',
      },
    },
    examples: [
      ['skein models serve http://gpu1:8000 http://gpu2:8000', 'Balance two servers'],
      [
        'skein models serve http://gpu1:8000 --kv-budget auto',
        'Queue requests that do not fit into the KV cache',
      ],
    ],
    guide: 'reference/model-servers.md',
    load: async () => (await import('../commands/models.ts')).modelsCommand,
  },
  worker: {
    usage: '',
    argumentsMax: 0,
    summary: 'Run agents for a run on another machine',
    description: [
      'The remote end of `skein run --on`, which starts it over SSH in a clone of the repository and communicates with it over standard input and output.',
    ],
    flags: {
      'pass-env': {
        type: 'string',
        multiple: true,
        value: 'NAME',
        help: "Pass this variable of the worker's environment to agents",
      },
    },
    examples: [
      [
        'skein run tasks.md --agent claude --on build1:app',
        'Start a worker in the directory app on the host build1',
      ],
    ],
    guide: 'reference/git.md#remote-workers',
    load: async () => (await import('../run/commands/worker.ts')).workerCommand,
  },
};
