/** The verbs: what each takes, in words and flags, and where its code is. Loaded for every call, so it imports no verb. */
import type { FaultClass } from '../../features/simulate/index.ts';
import { REVIEW_KINDS } from '../../protocol/review-kinds.ts';
import { ELSEWHERE, FAIL_ON, type Flag, type Flags, LIMITS, LISTEN, type Parsed, RUN, YES } from '../shared/flags.ts';
import type { ExitCode, Surface } from '../shared/surface.ts';

export interface Verb {
  readonly words: string;
  readonly wordsMax: number;
  readonly does: string;
  readonly flags: Flags;
  /** Said after the flags. */
  readonly more?: readonly string[];
  load(): Promise<{ verb(flags: Parsed, surface: Surface): Promise<ExitCode> }>;
}

const MORE = [
  'An agent command may contain {task} {prompt} {files} {failure} {workspace} {scratch} {session} {usd}; a value is never parsed as shell code.',
  'It finds the same in SKEIN_TASK, SKEIN_FILES, ..., and all of it as JSON in the file named by SKEIN_TASK_FILE.',
  'A model is an agent where ai and @ai-sdk/<provider> are installed; its address stands in SKEIN_MODEL_BASE_URL or skein.yaml.',
  'Limits can also stand in SKEIN_MAX_MINUTES, SKEIN_MAX_AGENTS, SKEIN_MAX_ATTEMPTS, SKEIN_MAX_COST or in skein.yaml.',
];

const KEY: Flags = {
  key: { type: 'string', value: 'FILE', help: "an operator's key (the one of this repository; to halt also SKEIN_OPERATOR_KEY)" },
};
const ORDER: Flags = { reason: { type: 'string', value: 'TEXT', help: 'why; it is signed with the order' }, ...KEY };
const WHAT = '[run/N | agent/NAME | venue/X | ... | all]';

const TO: Flag = { type: 'string', value: 'TARGET', help: 'only sector/N, cluster/N, agent/N or class/A to F (everybody)' };
const CAPABILITY: Flag = {
  type: 'string',
  value: 'NAME',
  help: 'only agents that can do this: reasoning, inference, database, ...',
};
const strategy = (own: string): Flag => ({
  type: 'string',
  value: 'NAME',
  help: `${own}wave (coordinators, leads, then the others), priority-first (class by class, GPUs first), parallel (at once, 90 % are enough) or pipelined (at once)`,
});
/** Of everything that is said to agents. */
const SAID: Flags = {
  to: TO,
  at: { type: 'string', value: 'TIME', help: 'T itself: 14:30, 14:30:05 or +30s (the first at which enough are ready)' },
  priority: { type: 'string', value: '0..3', help: '0 background, 1 usual, 2 urgent, 3 critical (1)' },
  yes: { type: 'boolean', help: 'you say yes: a mesh that has lost much asks for a person' },
};
/** The compiler compares it with the classes of the simulation, which help need not load. */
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
const AT: Flag = { type: 'string', value: '[HOST:]PORT', help: 'where (127.0.0.1, any port)' };
const DRY_RUN: Flag = { type: 'boolean', help: 'only say what it would do' };

const DECISION: Flags = {
  change: { type: 'string', value: 'COMMIT', help: 'the change that you reviewed; refuse if the task holds another one' },
  all: { type: 'boolean', help: 'every change of the run that needs review' },
  yes: { type: 'boolean', help: 'accepted for scripts; this command never asks for confirmation' },
};

export const VERBS: Readonly<Record<string, Verb>> = {
  run: {
    words: '[tasks-file | -]',
    wordsMax: 1,
    does: 'run agents on tasks; land what the checks accept. Without tasks: what is here, and what is red',
    flags: { ...RUN, ...LISTEN, record: { type: 'boolean', help: 'journal every input, so that all of it can be replayed' } },
    more: MORE,
    load: () => import('./run/commands/run.ts'),
  },
  plan: {
    words: '[tasks-file | -]',
    wordsMax: 1,
    does: 'say what run would do, with every command; start nothing',
    flags: RUN,
    more: MORE,
    load: () => import('./run/commands/plan.ts'),
  },
  init: {
    words: '',
    wordsMax: 0,
    does: 'write skein.yaml with what is found here; never needed, never overwrites',
    flags: { print: { type: 'boolean', help: 'only print it' } },
    load: () => import('./run/commands/init.ts'),
  },
  doctor: {
    words: '',
    wordsMax: 0,
    does: 'whether this machine and this repository are fit for all of it, and what to do about what is not; changes nothing',
    flags: {},
    load: () => import('./commands/doctor.ts'),
  },
  status: {
    words: '[run | mesh | sector/N | cluster/N | agent/N]',
    wordsMax: 1,
    does: 'tasks, processes, memory, disk and cost of a run, or how the mesh is, from any terminal',
    flags: {},
    load: () => import('./run/commands/status.ts'),
  },
  logs: {
    words: '[run] [task]',
    wordsMax: 2,
    does: 'show what agents said and did: messages, tool calls, denials and retries',
    flags: {
      follow: { type: 'boolean', short: 'f', help: 'keep printing until the run ends (NDJSON when piped)' },
      full: { type: 'boolean', help: 'show tool input and output in full' },
    },
    load: () => import('./run/commands/logs.ts'),
  },
  metrics: {
    words: '[run]',
    wordsMax: 1,
    does: 'what a run measures, as Prometheus reads it; or the alert rules over it',
    flags: { rules: { type: 'boolean', help: 'print the alert rules for Prometheus' } },
    load: () => import('./run/commands/metrics.ts'),
  },
  resume: {
    words: '[run | halt/N]',
    wordsMax: 1,
    does: 'go on with a run that stopped or was interrupted; or end a halt, by its id',
    flags: { ...LIMITS, ...ELSEWHERE, ...LISTEN, ...FAIL_ON, ...ORDER, ...YES },
    load: () => import('./run/commands/resume.ts'),
  },
  review: {
    words: '[run] [task...]',
    wordsMax: 1000,
    does: 'show the changes that need review, with their reasons and diffs',
    flags: {},
    more: [
      'A change needs review when its checks pass but it alters what judges it. Decide with skein approve or skein reject.',
      `To approve a kind of change in advance, use --allow, or allow: in skein.yaml or on a task. The kinds are ${REVIEW_KINDS.join(', ')}.`,
    ],
    load: () => import('./run/commands/review.ts'),
  },
  approve: {
    words: '[run] [task...]',
    wordsMax: 1000,
    does: "approve a held change: check it again on the run's branch and land it there; starts no agent",
    flags: { message: { type: 'string', short: 'm', value: 'TEXT', help: 'a comment for the ledger' }, ...DECISION },
    load: () => import('./run/commands/approve.ts'),
  },
  reject: {
    words: '[run] [task...]',
    wordsMax: 1000,
    does: 'reject a held change; the next attempt receives its diff and your reason',
    flags: {
      message: { type: 'string', short: 'm', value: 'REASON', help: 'what the agent should change (required)' },
      ...DECISION,
    },
    load: () => import('./run/commands/reject.ts'),
  },
  halt: {
    words: WHAT,
    wordsMax: 1,
    does: 'stop at once, also with a host that hangs; nothing starts before skein resume halt/N',
    flags: {
      ...ORDER,
      kill: { type: 'boolean', help: 'for ever: no resume ends it' },
      list: { type: 'boolean', help: 'only say what is halted, reduced or frozen' },
    },
    load: () => import('./halt/commands/halt.ts'),
  },
  reduce: {
    words: WHAT,
    wordsMax: 1,
    does: 'only what makes smaller what is in flight: no new agents, what they finished lands',
    flags: ORDER,
    load: () => import('./halt/commands/reduce.ts'),
  },
  freeze: {
    words: WHAT,
    wordsMax: 1,
    does: 'no new work; work in hand finishes, and nothing starts before the thaw',
    flags: ORDER,
    load: () => import('./halt/commands/freeze.ts'),
  },
  thaw: {
    words: WHAT,
    wordsMax: 1,
    does: 'end a freeze',
    flags: { ...KEY, ...YES },
    load: () => import('./halt/commands/thaw.ts'),
  },
  operators: {
    words: '[list | key FILE | set ROLE=KEY ...]',
    wordsMax: 66,
    does: 'who may halt, and who together may resume; a key for a person; other operators',
    flags: { needs: { type: 'string', value: 'M', help: 'set: people of different roles who end a halt (1)' }, ...KEY },
    load: () => import('./halt/commands/operators.ts'),
  },
  lease: {
    words: '[follow PLACE | serve | end]',
    wordsMax: 2,
    does: 'let the halts of another machine hold here too; without word from it nothing runs here for longer than 2 s',
    flags: {
      home: { type: 'string', value: 'DIR', help: 'where the halt record is (.skein of this repository)' },
      'clock-bound': {
        type: 'string',
        value: 'MS',
        help: 'follow: how far the two clocks are apart at most; above 250, or not known, each lease is asked for',
      },
      ...KEY,
      ...YES,
    },
    more: [
      "follow takes another clone, or a command that speaks over its stdin and stdout: 'ssh host skein lease serve --home DIR'. Keep it running.",
    ],
    load: () => import('./halt/commands/lease.ts'),
  },
  drill: {
    words: '',
    wordsMax: 0,
    does: 'rehearse a halt on programs of its own, and say how long each step took',
    flags: {},
    load: () => import('./halt/commands/drill.ts'),
  },
  mesh: {
    words:
      '[status | up | down | freeze | thaw | add | exclude | include | calibrate | daily | kpis | incidents | conflicts | resolve | kill | jobs | answer | cancel | on-call | backup | restore | report | a sentence]',
    wordsMax: 1000,
    does: 'thousands of agents on this machine that are ready at the same instant: start them, grow them, look after them',
    flags: {
      agents: { type: 'string', value: 'N', help: 'up: so many agents (30000)' },
      hosts: { type: 'string', value: 'N', help: 'up: on so many threads (2)' },
      work: {
        type: 'string',
        value: 'WHAT',
        help: 'up: what an agent does: none, pace (waits as long as its class usually takes), or a module',
      },
      agent: {
        type: 'string',
        multiple: true,
        value: 'CAPABILITY=SPEC',
        help: 'up: agents with this capability do their work by claude, codex, ... or a command: "reasoning=./analyse.sh {task}"',
      },
      'pass-env': { type: 'string', multiple: true, value: 'NAME', help: 'up: give this variable to these programs' },
      'max-agents': { type: 'string', value: 'N', help: 'up: programs at once (8)' },
      'max-cost': { type: 'string', value: 'USD', help: 'up: money cap of all programs together (20), of what is known' },
      limit: {
        type: 'string',
        multiple: true,
        value: 'WHO.WHAT=N',
        help: 'up: run (all programs), each or a capability, and what as for skein run: each.memory=4G, reasoning.tokens=5M',
      },
      tell: {
        type: 'string',
        value: 'CMD',
        help: 'up: run this when a person is asked: $SKEIN_PERSON, $SKEIN_JOB, the question as its input',
      },
      class: { type: 'string', value: 'A..F', help: 'add: of this class (A)' },
      existing: { type: 'boolean', help: 'add: in free places of clusters first, not in new clusters' },
      open: { type: 'boolean', help: 'conflicts: only those that nobody settled' },
      type: { type: 'string', value: 'TYPE', help: 'conflicts: context-divergence, data-contradiction, hash-mismatch, ...' },
      hours: { type: 'string', value: 'N', help: 'conflicts: of the last N hours (all)' },
      before: { type: 'string', value: 'ID', help: 'conflicts: older than this one' },
      capability: { type: 'string', value: 'NAME,..', help: 'on-call: what this person may be asked for (judgment)' },
      consents: { type: 'string', multiple: true, value: 'NAME', help: 'on-call: for this the answer is yes without asking' },
      'dry-run': DRY_RUN,
      ...LISTEN,
      ...YES,
    },
    more: [
      'skein mesh kill 1% or sector/12 ends agents on purpose, to see the mesh heal; skein mesh exclude D inference keeps a class from a capability, include gives it back.',
      'skein mesh on-call ann "mon-fri 9:00-17:00" lets skein delegate --capability judgment ask ann; skein mesh answer 3 "yes" answers.',
      'A sentence is understood by rules: "what\'s happening in sector 7?", "what are they stuck on?", "route around them", "do it".',
    ],
    load: () => import('./mesh/commands/mesh.ts'),
  },
  broadcast: {
    words: '<text>',
    wordsMax: 1000,
    does: 'tell every agent of the mesh, so that all know it at the same instant, and count who does',
    flags: { strategy: strategy(''), ...SAID },
    load: () => import('./mesh/commands/broadcast.ts'),
  },
  ask: {
    words: '<question>',
    wordsMax: 1000,
    does: 'a question without side effects to some agents of the mesh, answers grouped',
    flags: {
      sample: { type: 'string', value: 'N', help: 'so many agents (100; 1 that runs a program)' },
      capability: CAPABILITY,
      strategy: strategy('gather (a sample), or all of them by '),
      ...SAID,
    },
    load: () => import('./mesh/commands/ask.ts'),
  },
  delegate: {
    words: '<task>',
    wordsMax: 1000,
    does: 'work for the best agent of the mesh that can do it: its program, or a person who is on call',
    flags: {
      capability: CAPABILITY,
      stages: {
        type: 'string',
        value: 'NAME,..',
        help: 'one agent after the other, by capability; each hears what the last one said',
      },
      strategy: strategy('direct (the best one), pipeline (--stages), or the same work for all of them by '),
      ...SAID,
      minutes: { type: 'string', value: 'N', help: 'until then (30 for a program, 60 for a person)' },
    },
    load: () => import('./mesh/commands/delegate.ts'),
  },
  heal: {
    words: '[sector/N | cluster/N | agent/N | mesh]',
    wordsMax: 1,
    does: 'start anew who is gone from the mesh, tell them again what was said, and close its breakers',
    flags: { 'dry-run': DRY_RUN },
    load: () => import('./mesh/commands/heal.ts'),
  },
  console: {
    words: '',
    wordsMax: 0,
    does: 'the mesh and the runs of this place in a browser, live: look, ask, heal, halt',
    flags: { listen: AT },
    load: () => import('./commands/console.ts'),
  },
  top: {
    words: '',
    wordsMax: 0,
    does: 'the live mesh, every second: agents, loops, what takes long',
    flags: { once: { type: 'boolean', help: 'only once' } },
    load: () => import('./mesh/commands/top.ts'),
  },
  runs: {
    words: '[list | show | open | drop | prune] [run]',
    wordsMax: 2,
    does: 'the runs so far; one again; its open tasks; remove one, or the old ones',
    flags: {
      force: { type: 'boolean', help: 'drop: also when its work is in no other branch' },
      keep: { type: 'string', value: 'N', help: 'prune: the last N runs stay (20)' },
      days: { type: 'string', value: 'N', help: 'prune: runs of the last N days stay (7)' },
      'dry-run': { type: 'boolean', help: 'prune: only say which' },
    },
    load: () => import('./run/commands/runs.ts'),
  },
  compare: {
    words: '[run] [run]',
    wordsMax: 2,
    does: 'two runs of the same tasks side by side, or the agents of one run: said done against verified',
    flags: {},
    load: () => import('./run/commands/compare.ts'),
  },
  backup: {
    words: '<file>',
    wordsMax: 1,
    does: 'all runs, ledgers, memories, policies and branches of Skein here in one file, also while they are at work',
    flags: { keys: { type: 'boolean', help: 'the private keys too, sealed by what SKEIN_BACKUP_KEY holds' } },
    load: () => import('./commands/backup.ts'),
  },
  restore: {
    words: '<file>',
    wordsMax: 1,
    does: 'put a backup in its place, here or in a new clone: all of it, verified, or nothing',
    flags: {
      replace: { type: 'boolean', help: 'also where there is work already; it is kept beside' },
      keys: {
        type: 'boolean',
        help: 'take over the keys too, opened by SKEIN_BACKUP_KEY: this place is the original now, and that one must never run again',
      },
    },
    load: () => import('./commands/restore.ts'),
  },
  verify: {
    words: '[run | policy]',
    wordsMax: 1,
    does: "recompute a run's ledger, or that of policies, and say whether it was changed",
    flags: {
      against: {
        type: 'string',
        value: 'FILE',
        help: 'a checkpoint that was kept elsewhere: also finds a cut tail and a rewritten whole',
      },
      all: { type: 'boolean', help: 'every run against its witness, and whether one is missing' },
      keys: { type: 'string', value: 'FILE', help: 'public keys, one a line (those beside the ledger)' },
      checkpoint: { type: 'boolean', help: 'print the newest signed checkpoint, to be kept elsewhere; with --all of every run' },
      proof: { type: 'string', value: 'N', help: 'print the proof that entry N is in the ledger' },
    },
    load: () => import('./commands/verify.ts'),
  },
  replay: {
    words: '[run]',
    wordsMax: 1,
    does: "a run's inputs again through this build: the same, or where it first differs",
    flags: {},
    load: () => import('./commands/replay.ts'),
  },
  fork: {
    words: '[run]',
    wordsMax: 1,
    does: 'a new run from the state of another at a ledger entry',
    flags: { at: { type: 'string', value: 'N', help: 'the ledger entry' } },
    load: () => import('./commands/fork.ts'),
  },
  explain: {
    words: '<task | message | halt/N>',
    wordsMax: 1,
    does: 'every step from what was observed to what came of it, with who decided',
    flags: { run: { type: 'string', value: 'N', help: 'the run (the newest; of a message all hosts)' } },
    load: () => import('./commands/explain.ts'),
  },
  simulate: {
    words: '',
    wordsMax: 0,
    does: 'run a fleet on virtual time under faults drawn from a seed; the same seed is the same run',
    flags: {
      seed: { type: 'string', value: 'SEED', help: 'a number or a word (1)' },
      seeds: { type: 'string', value: 'N', help: 'so many seeds, counting up (1)' },
      hosts: { type: 'string', value: 'N', help: 'hosts (3 to 8, as the seed draws)' },
      agents: { type: 'string', value: 'N', help: 'agents on all of them together (300)' },
      storm: { type: 'string', value: 'MS', help: 'how long faults last, in simulated ms (36000)' },
      without: { type: 'string', value: 'CLASS,..', help: Object.keys(FAULTS).join(', ') },
      only: { type: 'string', value: 'N,..', help: 'of the incidents only these, or none' },
      codec: { type: 'boolean', help: 'messages as signed frames of the real codec (one seed in a hundred)' },
      trace: { type: 'boolean', help: 'every event as a line' },
    },
    load: () => import('./commands/simulate.ts'),
  },
  dlq: {
    words: '[list | show | retry | drop] [letter]',
    wordsMax: 2,
    does: 'what a host gave up on; one of them whole; hand it in again through the same gates, or drop it',
    flags: { run: { type: 'string', value: 'N', help: 'of this run (the newest), or of a host: host/<realm>/<name>' } },
    load: () => import('./commands/dlq.ts'),
  },
  flow: {
    words: '[list | show | replay | promote | rollback] [flow] [agent | module], or fuzz [module]',
    wordsMax: 3,
    does: "how flows of your programs do, at work or not; their messages again through changed agents; an agent's next edition",
    flags: {
      home: { type: 'string', value: 'DIR', help: 'what the program gave to openFlow (.skein of this place)' },
      agent: { type: 'string', value: 'NAME', help: 'replay, fuzz: only this agent of the module' },
      next: { type: 'boolean', help: 'replay: each message through the next edition of its agent' },
      seed: { type: 'string', value: 'TEXT', help: 'fuzz: the same seed is the same messages (1)' },
      messages: { type: 'string', value: 'N', help: 'fuzz: so many for each agent (2000)' },
      ...YES,
    },
    load: () => import('./commands/flow.ts'),
  },
  policy: {
    words: '[check | test | shadow | activate | rollback | explain | grant | accept] [folder | file]',
    more: [
      'grant prints a capability: signed by a reviewer, for whoever has the key --to; with a file, what its holder passes on, never more.',
      'accept lets the policy in force count one for --as, signed by its holder.',
      'explain takes a file like those in policy/tests, or the decision that refused something: effect/...; without either it says what is in force, and who brought it there when.',
    ],
    wordsMax: 2,
    does: 'who may do what, within which limits: check and test the rules, bring them into force, say why',
    flags: {
      coverage: { type: 'boolean', help: 'test: also name the policies that no case reaches' },
      last: { type: 'string', value: 'N', help: 'shadow: recorded decisions to try (10000)' },
      key: { type: 'string', value: 'FILE', help: 'activate, rollback, grant, accept: your private key, Ed25519 in PEM' },
      to: { type: 'string', value: 'KEY', help: 'grant: public key of who gets it, a PEM file or hexadecimal' },
      action: { type: 'string', multiple: true, value: 'NAME', help: 'grant: order.intent.*; may be repeated' },
      resource: { type: 'string', multiple: true, value: 'NAME', help: 'grant: venue:*; may be repeated' },
      limit: { type: 'string', multiple: true, value: 'FIELD=N', help: 'grant: largest value of a field of the input' },
      hours: { type: 'string', value: 'N', help: 'grant: how long it counts (8)' },
      as: { type: 'string', value: 'WHO', help: 'accept: the principal, agent:desk/ann' },
    },
    load: () => import('./commands/policy.ts'),
  },
  memory: {
    words:
      '[learn | recall | sync | conflicts | resolve | share | accept | scopes | stats | gc | forget | card | seal | revoke | rekey | checkpoint] [words...]',
    wordsMax: 1000,
    does: 'what was learned here: find it, keep it equal with other places, settle what contradicts itself',
    flags: {
      tag: { type: 'string', multiple: true, value: 'TAG', help: 'learn, recall: with this tag; may be repeated' },
      fact: { type: 'string', value: 'A = B', help: 'learn: a fact with one answer, so that another answer is a conflict' },
      confidence: {
        type: 'string',
        value: 'PERCENT',
        help: 'learn: how sure you are; recall: at least so sure; accept: how far it counts',
      },
      scope: { type: 'string', value: 'SCOPE', help: 'who knows it: instance, agent, collective/ID, universal' },
      limit: { type: 'string', value: 'N', help: 'recall: at most so many (10)' },
      hops: { type: 'string', value: 'N', help: 'recall: steps along links, 0 to 3 (1)' },
      days: { type: 'string', value: 'N', help: 'recall: of the last N days; gc: archived for so long (90)' },
      archived: { type: 'boolean', help: 'recall: also what was put away' },
      with: { type: 'string', value: 'AGENT', help: 'share: who gets a copy' },
      redact: { type: 'string', multiple: true, value: 'WORD', help: 'share: leave this out of the copy; may be repeated' },
      'on-conflict': {
        type: 'string',
        value: 'CMD',
        help: 'sync: asks this program; it reads a conflict and prints 1, both, ...',
      },
      member: { type: 'string', multiple: true, value: 'CARD', help: 'seal: who reads it too; may be repeated' },
      relay: { type: 'string', multiple: true, value: 'CARD', help: 'seal: who holds it and reads nothing; may be repeated' },
      all: { type: 'boolean', help: 'forget: everything that was remembered here' },
      home: { type: 'string', value: 'DIR', help: 'where the memory is (.skein of this repository)' },
    },
    more: [
      "sync takes another clone, or a command that speaks over its stdin and stdout: 'ssh host skein memory serve --home DIR'.",
      'seal makes a scope that only its members read; card prints what the others need to let this place in.',
      'SKEIN_MEMORY_KEY seals what lies on this disk; rekey changes its keys, and the text itself to SKEIN_MEMORY_NEW_KEY.',
      'checkpoint prints a word that says what is here; in another place it tells whether the same is there.',
      'skein run remembers what it learned about this repository and plans with it; skein memory forget --all ends that.',
    ],
    load: () => import('./memory/command.ts'),
  },
  land: {
    words: '[run] [task...]',
    wordsMax: 1000,
    does: 'check the work again on the branch you are on, then move that branch',
    flags: { 'no-verify': { type: 'boolean', help: "skip the repository's commit hooks" } },
    load: () => import('./run/commands/land.ts'),
  },
  pr: {
    words: '[run]',
    wordsMax: 1,
    does: 'open a pull request with gh, or print its title and body',
    flags: {
      print: { type: 'boolean', help: 'only print them' },
      remote: { type: 'string', value: 'NAME', help: 'remote to push to (default: the one that the base branch pushes to)' },
      base: { type: 'string', value: 'BRANCH', help: 'branch to merge into (default: the one that the run started from)' },
    },
    load: () => import('./run/commands/pr.ts'),
  },
  mcp: {
    words: '',
    wordsMax: 0,
    does: 'let an agent use this from its own program: read, remember, halt (Model Context Protocol on stdin and stdout)',
    flags: {
      run: { type: 'boolean', help: 'it may also start runs, with the agents and limits given here and no others' },
      ...RUN,
    },
    load: () => import('./commands/mcp.ts'),
  },
  models: {
    words: 'serve <address...>',
    wordsMax: 65,
    does: 'several model servers of your own (vLLM, SGLang, llama.cpp) as one address: each request goes where its prompt is cached',
    flags: {
      listen: {
        type: 'string',
        value: '[HOST:]PORT',
        help: 'where (127.0.0.1:4321); 0 = any port; 0.0.0.0:4321 lets other machines use it too',
      },
      'at-once': {
        type: 'string',
        value: 'N',
        help: 'requests that one server has at once (32); the others wait, and callers take turns',
      },
    },
    more: [
      'Any program that takes the address of an OpenAI-compatible server can use it: aider, codex, skein run --agent model:openai-compatible/NAME.',
      'Keys are passed on and kept nowhere. /metrics, /healthz and /readyz are at the same port.',
    ],
    load: () => import('./commands/models.ts'),
  },
  a2a: {
    words: '',
    wordsMax: 0,
    does: 'take tasks from agents of others (Agent2Agent protocol); each is a run with the agents and limits given here',
    flags: {
      listen: AT,
      'public-url': { type: 'string', value: 'URL', help: 'the address that the agent card advertises, such as that of a proxy' },
      ...RUN,
    },
    load: () => import('./commands/a2a.ts'),
  },
  worker: {
    words: '',
    wordsMax: 0,
    does: 'let a run elsewhere use this machine; `skein run --on` starts it over ssh',
    flags: { 'pass-env': RUN['pass-env']! },
    load: () => import('./run/commands/worker.ts'),
  },
  contracts: {
    words: '[list | show | check | asyncapi] [name | file] [name | file]',
    wordsMax: 3,
    does: 'the messages and their terms; one of them; whether a change breaks anybody; all as AsyncAPI 3.1',
    flags: {},
    more: ['check <old> <new> takes names or files with a JSON Schema, and exits 1 when the change needs a new version.'],
    load: () => import('./commands/contracts.ts'),
  },
};
