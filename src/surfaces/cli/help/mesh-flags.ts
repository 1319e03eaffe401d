/**
 * The flags of the mesh commands. They are separate from the command table because the commands'
 * implementations read them too, and importing the table would be a cycle.
 *
 * In a flag, `accepts` is the type that validates the value, and `acceptsIn` sets that type for
 * single subcommands.
 */
import {
  custom,
  DELAY,
  integer,
  LABEL,
  oneOf,
  POSITIVE_NUMBER,
  QUORUM,
  SHARE,
  TARGET_TIME,
  timeout,
} from '../../shared/flag-types.ts';
import { CLUSTER, type Flag, type Flags, forSubcommands, HOME, YES } from '../../shared/flags.ts';

const TIMEOUT = timeout();

/** A number without a unit is in milliseconds. */
const WINDOW = custom(TIMEOUT.expected, '50ms', (text) =>
  TIMEOUT.parse(/^\d+$/.test(text) ? `${text}ms` : text),
);

/** A share that may be zero. */
const LIMIT = custom(SHARE.expected, '5%', (text) =>
  /^0(\.0+)?%?$/.test(text) ? 0 : SHARE.parse(text),
);

export const CAPABILITY: Flag = {
  type: 'string',
  value: 'NAME',
  help: 'Only members with this capability, such as reasoning, inference or database',
};

export const AT: Flag = {
  type: 'string',
  value: 'TIME',
  accepts: TARGET_TIME,
  help: 'Time at which the members act: 14:30, 14:30:05 or +30s',
  default: 'on receipt',
};

export const ENOUGH: Flag = {
  type: 'string',
  value: 'SHARE',
  accepts: QUORUM,
  help: 'Share of the members that is enough, such as `95%`, or their number',
  default: '100%',
};

const PRIORITY: Flag = {
  type: 'string',
  value: '0..3',
  choices: ['0', '1', '2', '3'],
  accepts: {
    ...integer(0, 3),
    expected: '0 (background), 1 (normal), 2 (urgent) or 3 (critical)',
    example: '2',
  },
  help: '0 background, 1 normal, 2 urgent, 3 critical',
  default: '1',
};

export const FLEET: Flags = {
  fleet: {
    type: 'string',
    value: 'NAME',
    help: 'Fleet whose members are meant',
    default: 'the only one running',
  },
  ...CLUSTER,
  ...HOME,
};

/** The flags that `skein broadcast`, `ask` and `delegate` share. */
export const DELIVERY: Flags = {
  to: {
    type: 'string',
    value: 'TARGET',
    help: 'Only this member, agent, cluster or sector, or class/A to class/F',
    default: 'every member',
  },
  priority: PRIORITY,
  yes: {
    type: 'boolean',
    help: 'Confirm the request, which a mesh requires after it has lost many members',
  },
  minutes: { type: 'string', value: 'N', accepts: POSITIVE_NUMBER, help: 'Time limit in minutes' },
  label: {
    type: 'string',
    multiple: true,
    value: 'NAME=VALUE',
    accepts: LABEL,
    help: 'Only members with this label',
  },
  timeout: {
    type: 'string',
    value: 'TIME',
    accepts: TIMEOUT,
    excludes: { flags: ['minutes'] },
    help: 'Time limit, such as `30s` or `2m`',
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
    ...PRIORITY,
    subcommands: ['act', 'gather'],
    help: 'act, gather: obey breakers and degraded modes, from 0 (background) to 3 (critical)',
    default: 'ignore them',
  },
};

const ACT: Flags = {
  at: {
    ...AT,
    subcommands: ['act'],
    help: 'act: target time: 14:30, 14:30:05 or +30s',
    default: 'as soon as the members are prepared',
  },
  'conflict-max': {
    type: 'string',
    value: 'SHARE',
    accepts: LIMIT,
    subcommands: ['act'],
    help: 'act: abort if more than this share of the members reports a conflict',
    default: '100%',
  },
  'transit-max': {
    type: 'string',
    value: 'SHARE',
    accepts: LIMIT,
    subcommands: ['act'],
    help: 'act: wait until at most this share of the members is still preparing',
    default: '100%',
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
  weight: {
    type: 'string',
    value: 'N',
    accepts: integer(0, 10_000),
    subcommands: ['act'],
    help: 'act: how heavy the payload is; each unit adds half of the usual prepare time',
    default: 'learned from its size',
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
  'require-all': {
    type: 'boolean',
    subcommands: ['act'],
    help: 'act: abort if an enrolled member is away or quarantined',
  },
  keep: {
    type: 'boolean',
    subcommands: ['act'],
    help: 'act: keep it as the current value, which members get when they join',
  },
  'no-keep': {
    type: 'boolean',
    subcommands: ['act'],
    excludes: { flags: ['keep'] },
    help: 'act: leave the current value as it is',
  },
  key: {
    type: 'string',
    value: 'KEY',
    subcommands: ['act'],
    help: 'act: idempotency key: a repeat returns the first result',
  },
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
  contract: {
    type: 'string',
    multiple: true,
    value: 'NAME',
    subcommands: ['token'],
    help: 'token: allow only this contract',
  },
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

/**
 * All flags of `skein mesh`. Arguments that are no subcommand count as the subcommand `sentence`.
 */
export const MESH_FLAGS: Flags = {
  open: {
    type: 'boolean',
    subcommands: ['conflicts'],
    help: 'conflicts: only unresolved conflicts',
  },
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
    default: '24',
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
    subcommands: ['freeze', 'thaw', 'exclude', 'include'],
    help: 'freeze, thaw, exclude, include: show the plan without applying it',
  },
  'time-zone': {
    type: 'string',
    value: 'ZONE',
    subcommands: ['on-call'],
    help: 'on-call: time zone of the hours, such as Europe/Berlin',
    default: "the person's, or else this machine's",
  },
  ...forSubcommands(YES, ['act', 'gather', 'thaw', 'include']),
  ...CALL,
  ...ACT,
  ...GATHER,
  ...TOKEN,
  ...FLEET,
};
