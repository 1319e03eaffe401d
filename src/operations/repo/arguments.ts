/**
 * Validates the arguments of the methods of `Runs`, so that a wrong type rejects with
 * `InvalidOptionError`.
 *
 * Each constant below is an `OptionRule` or a table of them. A rule takes a value and its name, and
 * returns an error if the value is invalid, so `a ?? b` yields the first error. `is` has the
 * functions that build rules.
 */
import type { work } from '../../features/runs/contracts/index.ts';
import { checkArgument, is, type OptionRule } from '../../core/kernel/options.ts';
import { removedOptionProblem } from '../../platform/removed-options.ts';
import type { Runs } from './types.ts';
import type {
  LandOptions,
  PublishOptions,
  ResumeLimits,
  ResumeOptions,
  RunRequest,
  StartOptions,
} from '../../features/runs/types.ts';

type Method = {
  [K in keyof Runs]: Runs[K] extends (...args: never[]) => unknown ? K : never;
}[keyof Runs];

const text = is.string;
const texts = is.listOf(text);
const maybeText = is.optional(is.nullable(is.string));
const run = is.rule(
  'a run number or a ledger name, as a string',
  (value) => typeof value === 'string' && !value.includes('\0'),
);
const count = is.number(-Infinity);
/** An amount of money in millionths of a US dollar, or null. */
const micros = is.nullable(
  is.rule(
    'a whole number from 0',
    (value) => Number.isSafeInteger(value) && (value as number) >= 0,
  ),
);
const amount = is.optional(is.rule('a number', (value) => typeof value === 'number'));
const pruneOptions = is.shape({ keep: amount, days: amount, dryRun: is.boolean });
const haltRequest = is.shape({
  scope: is.required(text),
  level: is.required(is.oneOf('FROZEN', 'REDUCING', 'HALTED', 'KILLED')),
  reason: is.required(text),
  key: maybeText,
});

const person = is.optional(is.shape({ by: text }));
const TASK = {
  title: is.required(text),
  text,
  needs: texts,
  files: texts,
  capabilities: texts,
  id: text,
};
const newTask = is.shape(TASK);
const givenTask = is.shape({
  ...TASK,
  attributes: is.object,
  inherited: is.object,
  isFollowUp: is.boolean,
  hasReply: is.boolean,
  continues: is.object,
});
const branch = is.rule(
  'a branch name',
  (value) => typeof value === 'string' && /^[^\s\p{Cc}-][^\s\p{Cc}]{0,199}$/u.test(value),
);
const base = is.optional(is.shape({ commit: is.required(text), branch: is.required(branch) }));
const upTo = (max: number): OptionRule =>
  is.rule(
    `a string of at most ${max} characters`,
    (value) => typeof value === 'string' && value.length <= max,
  );
const label = is.matching(/^[^]{1,200}$/, 'a name of 1 to 200 characters');
const variables: OptionRule = (value, name) =>
  is.recordOf(upTo(4096))(value, name) ??
  is.listOf(is.matching(/^[A-Z_]\w*$/i, 'the name of a variable'))(
    Object.keys(value as object),
    `the keys of ${name}`,
  );
const service = is.shape<work.PrivateService>({
  name: is.required(
    is.matching(/^[A-Z0-9][\w.-]{0,63}$/i, 'a name of up to 64 letters, digits, _, . and -'),
  ),
  kind: is.required(is.oneOf('postgres', 'redis', 'mysql', 'command')),
  port: is.required(is.integer(0, 65_535)),
  image: upTo(4096),
  user: upTo(4096),
  password: upTo(4096),
  rootPassword: upTo(4096),
  database: upTo(4096),
  timezone: upTo(4096),
  collation: upTo(4096),
  command: upTo(4096),
  env: variables,
});
const step = is.shape<work.JobStep>({
  run: is.required(upTo(16_384)),
  name: label,
  directory: is.matching(
    /^(?!\/|(?:.*\/)?\.\.(?:\/|$)).{0,1024}$/,
    'a directory inside the repository',
  ),
  shell: upTo(4096),
  env: variables,
  minutes: is.rule('a positive number', (value) => Number.isFinite(value) && (value as number) > 0),
  skip: upTo(4096),
});
const job = is.shape<work.Job>({
  name: is.required(label),
  from: upTo(4096),
  services: is.required(is.listOf(service, 0, 16)),
  env: is.required(variables),
  steps: is.required(is.listOf(step, 0, 256)),
  skip: upTo(4096),
});
const addOptions = is.optional(
  is.shape({ by: text, wait: is.boolean, readAs: texts, columns: is.object, statuses: is.object }),
);
const agentChoice: OptionRule = (value, name) => {
  const {
    name: agent,
    spec,
    args,
    capabilities = [],
    description = '',
  } = (value ?? {}) as Record<string, unknown>;
  const textError =
    text(agent, `${name}.name`) ??
    text(spec, `${name}.spec`) ??
    text(description, `${name}.description`);
  return (
    is.object(value, name) ??
    textError ??
    texts(args, `${name}.args`) ??
    texts(capabilities, `${name}.capabilities`)
  );
};

const costDayFrom = is.oneOf('environment', 'skein.yaml', 'default');
const failOn = is.optional(is.oneOf('open', 'none'));
const forge = is.oneOf('github', 'gitlab', 'gitea');
const limit = is.nullable(amount);
/** The limits that both a start and a resume take. */
const LIMITS = {
  agentsMax: limit,
  attemptsMax: limit,
  wallTimeMs: limit,
  costMax: limit,
  costDayMax: limit,
  costDayFrom,
  allowances: is.object,
};
/**
 * Checks names and types. Planning checks the values, and all of what is `is.anything` here, and
 * reports them as problems.
 */
const requestShape = is.shape<RunRequest>({
  tasks: is.listOf(givenTask),
  jobs: is.listOf(job, 0, 256),
  images: is.listOf(is.path),
  base,
  rerun: is.boolean,
  sandbox: is.boolean,
  failOn,
  forge,
  cwd: is.path,
  tasksFile: is.nullable(text),
  readAs: texts,
  columns: is.object,
  statuses: is.object,
  directory: text,
  messages: texts,
  agents: is.listOf(is.object),
  agentsDefined: texts,
  checks: is.nullable(is.listOf(is.object)),
  setup: is.nullable(text),
  scopes: texts,
  ...LIMITS,
  checksMax: limit,
  machines: texts,
  passEnv: texts,
  allow: texts,
  hold: texts,
  quarantine: is.anything,
  regenerate: is.object,
  reviewer: is.object,
  defaultReviewer: is.boolean,
  routing: text,
  senior: is.object,
  reproduce: is.anything,
  candidates: is.anything,
  require: is.anything,
  evidence: is.anything,
  access: is.object,
  commitMessage: text,
  commitAsUser: is.boolean,
  attachments: text,
  questions: is.boolean,
  waitForUsageLimit: is.boolean,
  hasFileSettings: is.boolean,
  goals: texts,
  mutants: is.boolean,
  packs: is.listOf(is.object),
});
export const runRequest: OptionRule = (value, name) =>
  removedOptionProblem('runRequest', value) ?? requestShape(value, name);
const listen = is.nullable(count);
const startOptions = is.shape<StartOptions>({
  hooks: is.boolean,
  by: text,
  id: text,
  caller: is.object,
  record: is.boolean,
  listen,
});
const resumeLimits = is.shape<ResumeLimits>({ ...LIMITS, shownCostMax: amount });
const resumeOptions = is.shape<ResumeOptions>({
  failOn,
  machines: texts,
  listen,
  key: maybeText,
  by: text,
});
const RESOLVE = { resolve: is.boolean, costDayMax: micros, costDayFrom, onResolve: is.function };
const publishOptions = is.optional(
  is.shape<PublishOptions>({ ...RESOLVE, forge, remote: text, base: text }),
);
const landOptions = is.shape<LandOptions>({
  ...RESOLVE,
  hooks: is.boolean,
  message: text,
  dryRun: is.boolean,
  plan: text,
  plansResolution: is.boolean,
  withNeeds: is.boolean,
  by: text,
});
const since = is.oneOf('against');

const draftOptions = is.shape({
  from: is.required(is.path),
  out: is.path,
  force: is.boolean,
  signal: is.rule('an AbortSignal', (value) => value instanceof AbortSignal),
  onAttempt: is.function,
});

const line = is.rule(
  'a non-empty string without NUL',
  (value) => typeof value === 'string' && /^[^\0]+$/.test(value),
);
const checkOptions = is.shape({
  change: line,
  base: line,
  message: text,
  reproduction: is.listOf(is.path),
  reproductionCommand: line,
  reviewer: line,
  maxCostUsd: is.number(0, 1_000_000),
  cwd: is.path,
  checks: is.listOf(line),
  allow: texts,
  hold: texts,
  require: text,
  evidence: text,
  passEnv: texts,
  access: is.shape({
    read: is.listOf(is.path),
    files: is.listOf(is.path),
    services: is.listOf(line),
  }),
  sandbox: is.boolean,
  signal: is.rule('an AbortSignal', (value) => value instanceof AbortSignal),
  rerun: is.boolean,
  onStage: is.function,
  onVerdict: is.function,
});

/** The rules for each method, in the order of its parameters. */
const RULES: Readonly<Record<Method, Readonly<Record<string, OptionRule>>>> = {
  halt: { request: haltRequest },
  resumeHalt: { id: text, reason: text, key: maybeText },
  raised: { run, changed: is.object },
  thaw: { scope: text, key: maybeText },
  halts: {},
  operators: { key: maybeText },
  setOperators: {
    authority: is.shape({
      signers: is.required(is.listOf(is.object)),
      resumeNeeds: is.required(count),
    }),
    key: maybeText,
  },
  drill: {},
  prepare: { request: runRequest },
  draft: { request: runRequest, options: draftOptions },
  check: { options: is.optional(checkOptions) },
  start: { prepared: is.object, options: is.optional(startOptions) },
  resume: { run, limits: resumeLimits, options: is.optional(resumeOptions) },
  metrics: { run },
  read: { run },
  verify: { run, options: is.optional(is.shape({ against: text, keys: text, since })) },
  verifyAll: { against: maybeText, options: is.optional(is.shape({ since })) },
  prove: { run, entry: count },
  replay: { run },
  fork: { run, entry: count },
  explain: { run, subject: text },
  deadLetters: { run },
  settleDeadLetter: { run, key: text, action: is.oneOf('retry', 'drop') },
  evidence: { run, commits: texts },
  keepReport: { run, page: text },
  reportOf: { run },
  list: {},
  review: { run, decision: is.object },
  addTask: { run, task: newTask, options: addOptions },
  addTasks: { run, file: text, options: addOptions },
  cancelTask: { run, task: text, options: person },
  dismissTask: { run, task: text, options: person },
  reply: {
    run,
    task: text,
    text,
    options: is.optional(
      is.shape({
        by: text,
        id: text,
        edits: is.boolean,
        images: is.listOf(is.path),
        attempt: is.integer(1),
        costMax: is.nullable(is.integer(0)),
        costDayMax: is.nullable(count),
        costDayFrom,
      }),
    ),
  },
  merge: {
    run,
    commit: text,
    options: is.optional(
      is.shape({
        by: text,
        id: text,
        task: text,
        isDone: is.boolean,
        isForced: is.boolean,
        costMax: micros,
        shownCostMax: is.integer(0),
        costDayMax: micros,
        costDayFrom,
      }),
    ),
  },
  open: { run, task: text },
  land: { run, tasks: texts, options: is.optional(landOptions) },
  publish: { run, text: is.nullable(is.object), options: publishOptions },
  publishTasks: { run, tasks: texts, options: publishOptions },
  drop: { run, options: is.shape({ force: is.boolean }) },
  prune: { options: pruneOptions },
  agents: { configured: is.optional(is.listOf(agentChoice)) },
  resetAgent: { name: text },
};

/** Returns a copy of `runs` whose methods check their arguments against `RULES` first. */
export function withCheckedArguments(runs: Runs): Runs {
  const methods = Object.entries(RULES).map(([name, rules]) => {
    const method = runs[name as Method] as (...args: readonly unknown[]) => Promise<unknown>;
    const checked = async (...args: readonly unknown[]): Promise<unknown> => {
      for (const [i, [parameter, rule]] of Object.entries(rules).entries()) {
        checkArgument(name, parameter, args[i], rule);
      }
      // A parameter with the rule `maybeText` gets null if its argument was omitted.
      return method(
        ...Object.values(rules).map((rule, i) =>
          rule === maybeText ? (args[i] ?? null) : args[i],
        ),
      );
    };
    return [name, checked];
  });
  return { ...runs, ...(Object.fromEntries(methods) as Partial<Runs>) };
}
