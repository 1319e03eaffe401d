/**
 * The flags of the mesh commands. They are separate from the command table because the commands' implementations read them too,
 * and importing the table would be a cycle.
 *
 * The commands address two kinds of mesh: the named members of a running fleet, and a standalone mesh, which `skein mesh up`
 * starts. In a flag, `accepts` is the type that validates the value, and `acceptsIn` sets that type for single subcommands.
 */
import {
  custom,
  DELAY,
  integer,
  LABEL,
  oneOf,
  PORT,
  POSITIVE_NUMBER,
  QUORUM,
  SHARE,
  TARGET_TIME,
  timeout,
} from '../../shared/flag-types.ts';
import { CLUSTER, type Flag, type Flags, forSubcommands, HOME, YES } from '../../shared/flags.ts';

export const AGENTS_MAX = 1_000_000;

const CLASSES = ['A', 'B', 'C', 'D', 'E', 'F'];

const TIMEOUT = timeout();

/** A number without a unit is in milliseconds. */
const WINDOW = custom(TIMEOUT.expected, '50ms', (text) => TIMEOUT.parse(/^\d+$/.test(text) ? `${text}ms` : text));

export const CAPABILITY: Flag = {
  type: 'string',
  value: 'NAME',
  help: 'Only agents with this capability, such as reasoning, inference or database',
};

/** The flags that `skein broadcast`, `ask` and `delegate` share. */
export const DELIVERY: Flags = {
  to: {
    type: 'string',
    value: 'TARGET',
    help: "Only sector/N, cluster/N, agent/N, class/A to class/F, or a fleet's member, agent, cluster or sector",
    default: 'every agent',
  },
  at: {
    type: 'string',
    value: 'TIME',
    accepts: TARGET_TIME,
    help: 'Time at which the agents act: 14:30, 14:30:05 or +30s',
    default: 'as soon as enough agents are ready',
  },
  quorum: {
    type: 'string',
    value: 'SHARE',
    accepts: QUORUM,
    help: 'Share of the agents that is enough, such as `95%`, or their number',
    default: "the strategy's",
  },
  priority: {
    type: 'string',
    value: '0..3',
    choices: ['0', '1', '2', '3'],
    accepts: { ...integer(0, 3), expected: '0 (background), 1 (normal), 2 (urgent) or 3 (critical)', example: '2' },
    help: '0 background, 1 normal, 2 urgent, 3 critical',
    default: '1',
  },
  yes: { type: 'boolean', help: 'Confirm the request, which a mesh requires after it has lost many agents' },
};

export const FLEET: Flags = {
  fleet: { type: 'string', value: 'NAME', help: 'Fleet whose members are meant', default: 'the only one running' },
  ...CLUSTER,
  ...HOME,
};

/** The flags of `skein broadcast`, `ask` and `delegate` that apply only to a fleet's members. */
export const MEMBER_DELIVERY: Flags = {
  label: { type: 'string', multiple: true, value: 'NAME=VALUE', accepts: LABEL, help: 'Fleet: only members with this label' },
  timeout: {
    type: 'string',
    value: 'TIME',
    accepts: TIMEOUT,
    excludes: { flags: ['minutes'] },
    help: 'Fleet: time limit, such as `30s` or `2m`',
    default: '1m; 1h for a question --to a person; 5m for a task',
  },
  ...FLEET,
};

/** The flags that `skein mesh act` and `gather` share. */
const CALL: Flags = {
  quorum: {
    type: 'string',
    value: 'SHARE',
    accepts: QUORUM,
    acceptsIn: { act: SHARE },
    subcommands: ['act', 'gather'],
    help: 'act, gather: share of the members that is enough, such as `95%`; for gather also a number of answers',
    default: '100%',
  },
  timeout: {
    type: 'string',
    value: 'TIME',
    accepts: TIMEOUT,
    subcommands: ['act', 'gather'],
    help: 'act, gather: time limit for preparing or answering, such as `30s` or `2m`',
  },
  member: {
    type: 'string',
    multiple: true,
    value: 'NAME',
    subcommands: ['act', 'gather'],
    help: 'act, gather: only this member',
  },
  label: {
    type: 'string',
    multiple: true,
    value: 'NAME=VALUE',
    accepts: LABEL,
    subcommands: ['act', 'gather', 'token'],
    help: 'act, gather: only members with this label. token: the members get this label',
  },
  priority: {
    ...DELIVERY['priority']!,
    subcommands: ['act', 'gather'],
    help: 'act, gather: obey breakers and degraded modes, from 0 (background) to 3 (critical)',
    default: 'ignore them',
  },
};

const ACT: Flags = {
  at: {
    ...DELIVERY['at']!,
    subcommands: ['act'],
    help: 'act: target time: 14:30, 14:30:05 or +30s',
    default: 'as soon as the members are prepared',
  },
  window: {
    type: 'string',
    value: 'TIME',
    accepts: WINDOW,
    subcommands: ['act'],
    help: 'act: largest distance from the target time that is on time',
    default: '50ms',
  },
  margin: {
    type: 'string',
    value: 'TIME',
    accepts: TIMEOUT,
    subcommands: ['act'],
    help: 'act: time allowed for stalls after the decision',
    default: '100ms',
  },
  outcomes: {
    type: 'string',
    value: 'WHICH',
    accepts: oneOf(['all', 'exceptions']),
    subcommands: ['act'],
    help: 'act: list `all` members, or only the `exceptions`',
    default: 'all',
  },
  strategy: {
    type: 'string',
    value: 'NAME',
    choices: ['wave', 'parallel', 'priority-first'],
    excludes: { flags: ['at'], because: 'each phase of a cascade has its own target time' },
    subcommands: ['act'],
    help: 'act: run it as a cascade: `wave`, `parallel` or `priority-first`',
  },
  'require-all': { type: 'boolean', subcommands: ['act'], help: 'act: abort if an enrolled member is away or quarantined' },
  keep: { type: 'boolean', subcommands: ['act'], help: 'act: keep it as the current value, which members get when they join' },
  'no-keep': {
    type: 'boolean',
    subcommands: ['act'],
    excludes: { flags: ['keep'] },
    help: 'act: leave the current value as it is',
  },
  key: { type: 'string', value: 'KEY', subcommands: ['act'], help: 'act: idempotency key: a repeat returns the first result' },
};

const GATHER: Flags = {
  hedge: {
    type: 'boolean',
    subcommands: ['gather'],
    help: 'gather: call the slowest members a second time; all must be idempotent',
  },
  'agree-on': {
    type: 'string',
    value: 'FIELD',
    subcommands: ['gather'],
    help: 'gather: the quorum must agree on this field; `.` is the whole answer',
  },
};

const TOKEN: Flags = {
  contract: { type: 'string', multiple: true, value: 'NAME', subcommands: ['token'], help: 'token: allow only this contract' },
  ttl: {
    type: 'string',
    value: 'TIME',
    accepts: DELAY,
    subcommands: ['token'],
    help: 'token: how long it enrols keys, at most 366 days',
    default: '1d',
  },
  grant: {
    type: 'string',
    value: 'TIME',
    accepts: DELAY,
    subcommands: ['token'],
    help: 'token: how long those keys are admitted, if longer than `--ttl`',
  },
  lease: {
    type: 'string',
    value: 'TIME',
    accepts: TIMEOUT,
    subcommands: ['token'],
    help: 'token: how long a member may work without hearing from its node, from 1s to 1m',
    default: '5s',
  },
};

const MEMBER_SUBCOMMANDS = ['members', 'clear', 'register', 'public-key', 'revoke', 'token', 'act', 'gather'];
const FOR_EITHER_MESH = ['status', 'freeze', 'thaw', 'daily', 'kpis', 'incidents', 'conflicts', 'report', 'sentence'];

/** All flags of `skein mesh`. Arguments that are no subcommand count as the subcommand `sentence`. */
export const MESH_FLAGS: Flags = {
  agents: {
    type: 'string',
    value: 'N',
    accepts: { ...integer(60, AGENTS_MAX), example: '30000' },
    showsRange: true,
    subcommands: ['up'],
    help: 'up: number of agents',
    default: '30000',
  },
  hosts: {
    type: 'string',
    value: 'N',
    accepts: integer(1, 64),
    showsRange: true,
    subcommands: ['up'],
    help: 'up: number of host threads',
    default: '2',
  },
  work: {
    type: 'string',
    value: 'WHAT',
    choices: ['none', 'pace'],
    subcommands: ['up'],
    help: "up: what each agent does: `none`, `pace` (wait for its class's typical latency), or the path of a module",
    default: 'none',
  },
  agent: {
    type: 'string',
    multiple: true,
    value: 'CAPABILITY=SPEC',
    subcommands: ['up'],
    help: 'up: agent program for jobs that need this capability, such as `reasoning=claude`',
  },
  'pass-env': {
    type: 'string',
    multiple: true,
    value: 'NAME',
    subcommands: ['up'],
    help: 'up: pass this environment variable to agent programs',
  },
  'no-sandbox': {
    type: 'boolean',
    subcommands: ['up'],
    help: 'up: run agent programs without the sandbox, with your full permissions',
  },
  'max-agents': {
    type: 'string',
    value: 'N',
    subcommands: ['up'],
    help: 'up: maximum number of concurrent agent programs',
    default: '8',
  },
  'max-cost': {
    type: 'string',
    value: 'USD',
    subcommands: ['up'],
    help: 'up: budget for the cost of all agent programs',
    default: '20',
  },
  limit: {
    type: 'string',
    multiple: true,
    value: 'WHO.WHAT=N',
    subcommands: ['up'],
    help: 'up: resource limit for `run` (all programs), `each` or a capability, such as `each.memory=4G` or `reasoning.tokens=5M`',
  },
  tell: {
    type: 'string',
    value: 'CMD',
    subcommands: ['up'],
    help: 'up: command that notifies a person of a job. It receives SKEIN_PERSON, SKEIN_JOB, and the question on standard input',
  },
  listen: {
    type: 'string',
    value: 'PORT',
    accepts: PORT,
    subcommands: ['up'],
    help: 'up: serve /metrics, /healthz and /readyz on 127.0.0.1; 0 picks a free port',
  },
  class: {
    type: 'string',
    value: 'A..F',
    choices: CLASSES,
    accepts: oneOf(CLASSES, (text) => text.toUpperCase()),
    subcommands: ['add'],
    help: 'add: class of the new agents',
    default: 'A',
  },
  existing: { type: 'boolean', subcommands: ['add'], help: 'add: fill existing clusters before creating new ones' },
  open: { type: 'boolean', subcommands: ['conflicts'], help: 'conflicts: only unresolved conflicts' },
  type: {
    type: 'string',
    value: 'TYPE',
    subcommands: ['conflicts'],
    help: 'conflicts: only this type, such as data-contradiction or hash-mismatch',
  },
  hours: {
    type: 'string',
    value: 'N',
    accepts: POSITIVE_NUMBER,
    subcommands: ['conflicts'],
    help: 'conflicts: only those of the last N hours',
    default: 'all',
  },
  before: { type: 'string', value: 'ID', subcommands: ['conflicts'], help: 'conflicts: only those older than this conflict' },
  capability: {
    type: 'string',
    value: 'NAME,..',
    subcommands: ['on-call'],
    help: "on-call: the person's capabilities",
    default: 'judgment',
  },
  consents: {
    type: 'string',
    multiple: true,
    value: 'NAME',
    subcommands: ['on-call'],
    help: 'on-call: capability for which the person answers yes in advance',
  },
  model: {
    type: 'string',
    value: 'NAME',
    subcommands: ['sentence'],
    help: 'sentence: have a model translate it: `PROVIDER/NAME`, a model agent of skein.yaml, or `none`',
    default: 'SKEIN_MESH_MODEL, or none',
  },
  'dry-run': {
    type: 'boolean',
    subcommands: ['freeze', 'thaw', 'add', 'exclude', 'include', 'kill'],
    help: 'freeze, thaw, add, exclude, include, kill: show the plan without applying it',
  },
  ...forSubcommands(YES, ['act', 'gather', 'thaw', 'add', 'include']),
  ...CALL,
  ...ACT,
  ...GATHER,
  ...TOKEN,
  ...forSubcommands(FLEET, [...MEMBER_SUBCOMMANDS, ...FOR_EITHER_MESH]),
};
