/**
 * The parser for command-line flags, the type that declares a flag, and the flags that several
 * commands share. Does no I/O.
 */
import { parseArgs } from 'node:util';
import { hint } from '../../core/kernel/edit-distance.ts';
import {
  PRESET_NAMES,
  FLAG_KINDS,
  REVIEW_KINDS,
} from '../../features/runs/contracts/run-options.ts';
import { shellWord } from '../../core/kernel/shell-quote.ts';
import type { Outcome, Problem } from '../../platform/index.ts';
import { type FlagType, PORT } from './flag-types.ts';

export interface Flag {
  readonly type: 'boolean' | 'string';
  readonly multiple?: true;
  readonly short?: string;
  /** Placeholder of the value in help. */
  readonly value?: string;
  /**
   * Makes the value optional. The flag has this value if it comes last, or if the next word starts
   * with a dash.
   */
  readonly implicit?: string;
  /** The description in help. Backticks mark code. */
  readonly help: string;
  /** The default, as help shows it. The command itself applies it. */
  readonly default?: string;
  /**
   * Values that shell completion suggests. Others are valid too; to restrict them, use `accepts`
   * with `oneOf`.
   */
  readonly choices?: readonly string[];
  /** The only subcommands that take this flag. Default: all. */
  readonly subcommands?: readonly string[];
  /**
   * The parser validates and converts the value with this type. Without a type, any text is passed
   * to the command.
   */
  readonly accepts?: FlagType;
  /**
   * Overrides `accepts` for particular subcommands. A null type turns validation off. The key is
   * the command's first positional argument, or `NO_SUBCOMMAND`.
   */
  readonly acceptsIn?: Readonly<Record<string, FlagType | null>>;
  /**
   * Whether the help text shows the `range` of the `accepts` type. Leave it unset for limits that
   * only guard against absurd values.
   */
  readonly showsRange?: true;
  /**
   * Makes the flag mandatory. If it is missing, the error describes the value with `what`, and
   * suggests the command line `example`.
   */
  readonly required?: { readonly what: string; readonly example: string };
  /** Flags that must be given with this one. */
  readonly needs?: readonly string[];
  /** Flags that must not be given with this one. */
  readonly excludes?: { readonly flags: readonly string[]; readonly because?: string };
}

/**
 * The key of `acceptsIn` for a command line without arguments. No real argument can contain this
 * character.
 */
export const NO_SUBCOMMAND = '\0';

export type Flags = Readonly<Record<string, Flag>>;

/** Restricts shared flags to some subcommands of a command. */
export function forSubcommands(flags: Flags, subcommands: readonly string[]): Flags {
  return Object.fromEntries(
    Object.entries(flags).map(([name, flag]) => [name, { ...flag, subcommands }]),
  );
}

export const COMMON: Flags = {
  json: { type: 'boolean', help: 'Print JSON, as when standard output is not a terminal' },
  help: { type: 'boolean', short: 'h', help: 'Show help for this command' },
};

export const LIMITS: Flags = {
  'max-minutes': {
    type: 'string',
    value: 'N',
    help: 'Time limit of this session in minutes, or `none`',
    default: 'none for a task list, 10 for goals and drafts',
  },
  'max-agents': {
    type: 'string',
    value: 'N',
    help: 'Maximum number of concurrent agents',
    default: 'as many as cores and memory allow',
  },
  'max-attempts': {
    type: 'string',
    value: 'N',
    help: 'Failed attempts after which a task is left open',
    default: '3',
  },
  'max-cost': {
    type: 'string',
    value: 'USD',
    help: 'Budget of the whole run',
    default: '20, counting known costs only',
  },
  'max-cost-day': {
    type: 'string',
    value: 'USD',
    help: "Budget of all the repository's runs per 24 hours",
    default: 'no limit',
  },
  limit: {
    type: 'string',
    multiple: true,
    value: 'WHO.WHAT=N',
    help: "Resource limit, such as `each.memory=4G` or `claude.agents=2`. WHO is `run`, `each` (attempt) or an agent's name. WHAT is tokens, memory, processes or files; also cost for `each`; also cost, agents or minutes for an agent",
  },
};

export const REMOTE: Flags = {
  on: {
    type: 'string',
    multiple: true,
    value: 'HOST:DIR',
    help: 'Also run agents over SSH in the clone at DIR on HOST, or through a command that ends in `skein worker`',
  },
};

export const LISTEN = {
  listen: {
    type: 'string',
    value: 'PORT',
    accepts: PORT,
    help: 'Serve /metrics, /healthz and /readyz on 127.0.0.1; 0 picks a free port',
  },
} as const satisfies Flags;

/** The flags that open the console and the HTTP API to other machines. */
export const ACCESS: Flags = {
  'public-url': {
    type: 'string',
    value: 'URL',
    help: 'URL under which other machines reach the server. Without `--https-cert`, a TLS proxy must be in front',
  },
  'https-cert': {
    type: 'string',
    value: 'FILE',
    help: 'Serve HTTPS with this PEM certificate chain',
  },
  'https-key': { type: 'string', value: 'FILE', help: 'Private key of that certificate' },
  access: {
    type: 'string',
    value: 'FILE',
    help: 'YAML file with the OIDC provider, roles, tokens, passkey setting and allowed origins',
  },
};

export const FAIL_ON: Flags = {
  'fail-on': {
    type: 'string',
    value: 'WHAT',
    choices: ['open', 'none'],
    help: 'With `open`, also exit with 1 if a check still fails or a task that Skein found is left open. A run keeps this setting; `none` overrides it',
  },
};

/** For the commands other than `resume` that may start an agent of an existing run. */
export const DAILY_BUDGET: Flags = {
  'max-cost-day': {
    type: 'string',
    value: 'USD',
    help: 'New daily budget, if the run has to be resumed',
    default: "the run's",
  },
};

/**
 * For every command that asks for confirmation before it relaxes a restriction, such as a halt or a
 * limit.
 */
export const YES: Flags = { yes: { type: 'boolean', help: 'Skip the confirmation prompt' } };

/** For every command that works on a state directory: see `home.ts`. */
export const HOME = {
  home: {
    type: 'string',
    value: 'DIR',
    help: 'State directory',
    default: 'SKEIN_HOME, or the nearest .skein',
  },
} as const satisfies Flags;

export const KEY = {
  key: {
    type: 'string',
    value: 'FILE',
    help: 'Private key of an operator',
    default: 'the key of the state directory',
  },
} as const satisfies Flags;

export const READ_AS: Flags = {
  'read-as': {
    type: 'string',
    multiple: true,
    value: 'HOW',
    choices: ['checkboxes', 'headings', 'bullets', 'lines', 'ordered', 'unordered'],
    help: 'What the tasks of a Markdown or text file are (`checkboxes`, `headings`, `bullets` or `lines`), or whether tasks run in the order written (`ordered` or `unordered`)',
    default: 'decided from the file, with a note',
  },
  column: {
    type: 'string',
    multiple: true,
    value: 'NAME=FIELD',
    help: 'The field that a column of a task table stands for, such as `Resumo=title`',
  },
  'read-status': {
    type: 'string',
    multiple: true,
    value: 'NAME=STATE',
    help: 'Whether a status in a task file means `open`, `done`, `cancelled` or `postponed`, such as `Signoff=done`',
  },
};

/** The flags that set how much evidence a run gathers and demands. */
export const EVIDENCE: Flags = {
  evidence: {
    type: 'string',
    value: 'LEVEL',
    choices: ['off', 'quick', 'full'],
    help: 'What to measure in a change: `quick` for the lines that tests run, `full` for reverted hunks and mutants too, or `off`',
    default: 'quick; full with --candidates',
  },
  reproduce: {
    type: 'string',
    value: '[AGENT]',
    implicit: 'true',
    choices: [...PRESET_NAMES, 'off'],
    help: "Have a separate attempt write tests from each task without seeing its change, by this agent or else the task's own. Put the task file before this flag",
    default: 'asked once at a terminal; off elsewhere',
  },
  'no-reproduce': {
    type: 'boolean',
    help: 'Write no reproduction, whatever skein.yaml or your earlier answer says',
  },
  candidates: {
    type: 'string',
    value: 'N',
    help: 'Give each task to N attempts (1 to 8), and keep the change with the best evidence',
    default: '1',
  },
  require: {
    type: 'string',
    value: 'LABEL',
    choices: ['verified', 'confirmed', 'none'],
    help: 'Send a change back once, and then hold it, unless it is `verified` or `confirmed`; `confirmed` implies `--reproduce`',
    default: 'none',
  },
};

/** The flags of `skein run`. */
export const RUN: Flags = {
  message: { type: 'string', short: 'm', multiple: true, value: 'TEXT', help: 'Add a task' },
  ...READ_AS,
  rerun: {
    type: 'boolean',
    help: 'Also run the tasks of the list that are already on the branch or in a pull request',
  },
  directory: {
    type: 'string',
    value: 'DIR',
    help: 'Working directory of the tasks that name none, such as `.` or `apps/shop`. Their claims and checks are relative to it',
    default: 'the top of the repository',
  },
  agent: {
    type: 'string',
    short: 'a',
    multiple: true,
    value: 'SPEC',
    choices: PRESET_NAMES,
    help: `Agent to use: ${PRESET_NAMES.join(', ')} (optionally with flags, as in \`'claude --model haiku'\`), a name from skein.yaml, \`acp:COMMAND\`, \`model:PROVIDER/NAME\`, \`recorded:DIR\`, or a command such as \`'./fix.sh {task}'\``,
  },
  goal: {
    type: 'string',
    multiple: true,
    value: 'GOAL',
    choices: ['types', 'lint', 'codemod', 'fixable', 'type-errors', 'health', 'mutants'],
    help: "Find tasks with a goal: `types`, `lint`, `'codemod RULE.yaml'`, or your own module, such as `./goal.ts`, `./pack.ts#name` or a package name",
    default: 'without tasks, fixable, type-errors, health and mutants',
  },
  mutants: {
    type: 'boolean',
    help: 'Run mutation testing even without the full sandbox; this executes modified code',
  },
  ...LIMITS,
  ...REMOTE,
  check: {
    type: 'string',
    multiple: true,
    value: 'CMD',
    help: 'Check to run',
    default: 'those in skein.yaml, or detected',
  },
  'model-price': {
    type: 'string',
    value: 'IN/OUT',
    help: 'Price of `model:` agents in USD per million input and output tokens; append `/READ/WRITE` for cached input',
    default: 'list prices',
  },
  'pass-env': {
    type: 'string',
    multiple: true,
    value: 'NAME',
    help: 'Pass this environment variable to agents and checks',
  },
  allow: {
    type: 'string',
    multiple: true,
    value: 'KIND',
    choices: REVIEW_KINDS,
    help: 'Let this kind of change become ready without review, such as `dependency` or `ci`; `skein help review` lists the kinds',
  },
  hold: {
    type: 'string',
    multiple: true,
    value: 'KIND',
    choices: FLAG_KINDS,
    help: 'Hold a change for review if it is flagged as `new-dependency`, `network-call` or `special-case`',
  },
  quarantine: {
    type: 'string',
    value: 'N',
    help: "Hold an agent's changes for review until N of them have become ready, in any run",
    default: '0',
  },
  reviewer: {
    type: 'string',
    value: 'SPEC',
    choices: PRESET_NAMES,
    help: 'Agent that looks for regressions and missed cases in each change, and proves them with tests',
  },
  'no-reviewer': {
    type: 'boolean',
    excludes: { flags: ['reviewer'] },
    help: 'Start no reviewer, whatever skein.yaml says',
  },
  routing: {
    type: 'string',
    value: 'STRATEGY',
    choices: ['reputation', 'adaptive', 'cheapest', 'round-robin'],
    help: 'How tasks are assigned to several agents: `reputation`, `adaptive`, `cheapest` or `round-robin`',
    default: 'reputation',
  },
  senior: {
    type: 'string',
    value: 'SPEC',
    choices: PRESET_NAMES,
    help: 'Agent that gets one more attempt at a task before it is left to you',
  },
  ...EVIDENCE,
  'sandbox-read': {
    type: 'string',
    multiple: true,
    value: 'PATH',
    help: 'Let agents and checks read a path that the sandbox hides, such as `~/.aws`',
  },
  'sandbox-file': {
    type: 'string',
    multiple: true,
    value: 'GLOB',
    help: 'Copy git-ignored files, such as `.env.test`, into every checkout',
  },
  'sandbox-service': {
    type: 'string',
    multiple: true,
    value: 'PORT',
    help: 'Let agents and checks reach a local service: a TCP port or the path of a Unix socket',
  },
  'no-sandbox': {
    type: 'boolean',
    help: 'Run agents and checks without the sandbox, with your full permissions',
  },
  'no-verify': {
    type: 'boolean',
    help: "Start without trying the repository's `commit-msg` hook on the run's messages",
  },
  ...FAIL_ON,
};

/** The flags of `skein run` that `skein check` takes too. */
export const CHECK_SETTINGS: Flags = {
  check: RUN.check!,
  require: { ...RUN.require!, help: 'Hold the change unless it is `verified` or `confirmed`' },
  evidence: { ...RUN.evidence!, default: 'quick' },
  allow: {
    ...RUN.allow!,
    help: 'Pass this kind of change without review; `skein help review` lists the kinds',
  },
  hold: RUN.hold!,
  'pass-env': { ...RUN['pass-env']!, help: 'Pass this environment variable to the checks' },
  'sandbox-read': {
    ...RUN['sandbox-read']!,
    help: 'Let the checks read a path that the sandbox hides',
  },
  'sandbox-file': RUN['sandbox-file']!,
  'sandbox-service': RUN['sandbox-service']!,
  'no-sandbox': {
    type: 'boolean',
    help: 'Run the checks without the sandbox, with your full permissions',
  },
};

/**
 * Flags that users expect from other tools, each with the flag of Skein that does the job, and the
 * advice.
 */
const EQUIVALENTS = new Map<string, readonly [string, string]>([
  ...['parallel', 'j', 'jobs', 'concurrency'].map(
    (name) => [name, ['max-agents', 'did you mean --max-agents?']] as const,
  ),
  ['model', ['agent', "the model is a flag of the agent, as in --agent 'claude --model opus'"]],
]);

/**
 * A validated command line. `words` are the positional arguments. `text` returns a flag's value as
 * given, `all` the values of a repeatable flag, and `on` whether a boolean flag is set.
 */
export interface Parsed {
  readonly words: readonly string[];
  /** The command as it was given, quoted for a shell, with `more` flags added. */
  commandLine(...more: readonly string[]): string;
  text(name: string): string | null;
  all(name: string): readonly string[];
  on(name: string): boolean;
  /** The names of the flags that are given. */
  readonly given: readonly string[];
  /** The value of a flag whose declared type yields a number, or null if the flag is not given. */
  number(name: string): number | null;
  /** The value as the flag's declared type converts it, or null if the flag is not given. */
  // oxlint-disable-next-line typescript/no-unnecessary-type-parameters -- the flag's declared type determines it
  value<T>(name: string): T | null;
  /** The converted values of a repeatable flag. */
  // oxlint-disable-next-line typescript/no-unnecessary-type-parameters -- the flag's declared type determines it
  values<T>(name: string): readonly T[];
}

/**
 * Parses a command line, and validates it against the declarations in `flags`. `argumentsMax` is
 * the most positional arguments that the command takes. With `--help`, only the syntax is checked.
 */
export function parseFlags(
  command: string,
  args: readonly string[],
  flags: Flags,
  argumentsMax: number,
): Outcome<Parsed> {
  const known = { ...flags, ...COMMON };
  const options = Object.fromEntries(
    Object.entries(known).map(([name, flag]) => [
      name,
      {
        type: flag.type,
        multiple: flag.multiple === true,
        ...(flag.short === undefined ? {} : { short: flag.short }),
      },
    ]),
  );
  const { tokens, values, positionals } = parseArgs({
    args: withImplicitValues(args, known),
    options,
    allowPositionals: true,
    strict: false,
    tokens: true,
  });
  const seen = new Set<string>();
  for (const token of tokens) {
    if (token.kind !== 'option') continue;
    const flag = Object.hasOwn(known, token.name) ? known[token.name] : undefined;
    if (flag === undefined) {
      const word = args[token.index]!;
      // A negative number was probably meant as an argument.
      if (argumentsMax > 0 && /^-\.?\d/.test(word)) {
        return usage(
          `skein ${command} has no flag ${word}; to pass it as an argument, put it last, after --`,
          `skein help ${command}`,
        );
      }
      const [needed = '', advice] = EQUIVALENTS.get(token.name) ?? [];
      const suggestion = Object.hasOwn(known, needed)
        ? `; ${advice}`
        : hint(token.name, Object.keys(known)).replace('did you mean ', 'did you mean --');
      return usage(
        `skein ${command} has no flag ${token.rawName}${suggestion}`,
        `skein help ${command}`,
      );
    }
    if (flag.type === 'boolean' && token.value !== undefined) {
      return usage(
        `${token.rawName} takes no value, but has "${token.value}"`,
        `skein help ${command}`,
      );
    }
    if (flag.type === 'string' && (token.value === undefined || token.value === '')) {
      return usage(
        `${token.rawName} needs a value: ${token.rawName} ${flag.value}`,
        `skein help ${command}`,
      );
    }
    // Catches a forgotten value, as in `--agent --json`, where `--json` would otherwise become the
    // agent's name.
    if (
      flag.type === 'string' &&
      token.inlineValue === false &&
      /^--?[a-z]/.test(token.value ?? '')
    ) {
      return usage(
        `${token.rawName} needs a value before ${token.value}`,
        `--${token.name}=${token.value} if that is the value`,
      );
    }
    if (flag.multiple !== true && seen.has(token.name)) {
      return usage(`${token.rawName} is given twice`, 'remove one of them');
    }
    seen.add(token.name);
  }
  if (positionals.length > argumentsMax) {
    const extra = positionals[argumentsMax]!;
    return usage(`unexpected argument "${extra}" for skein ${command}`, `skein help ${command}`);
  }
  const given = new Map(
    Object.entries(values).map(([name, value]) => [name, [value].flat().map(String)]),
  );
  const converted = new Map<string, readonly unknown[]>();
  for (const [name, flag] of given.has('help') ? [] : Object.entries(flags)) {
    const relationCheck = checkRelations(command, name, flags, given);
    if (!relationCheck.ok) return relationCheck;
    const type = declaredType(flag, positionals[0]);
    if (type === null) continue;
    const outcome = convertValues(command, name, type, given.get(name) ?? []);
    if (!outcome.ok) return outcome;
    converted.set(name, outcome.value);
  }
  // oxlint-disable-next-line typescript/no-unnecessary-type-parameters -- the flag's declared type determines it
  const convertedValues = <T>(name: string): readonly T[] => {
    if (given.has(name) && !converted.has(name)) {
      throw new Error(`skein ${command} declares no type for --${name}`);
    }
    return (converted.get(name) ?? []) as readonly T[];
  };
  return {
    ok: true,
    value: {
      words: positionals,
      given: [...given.keys()],
      commandLine: (...more) => {
        const end = tokens.find(({ kind }) => kind === 'option-terminator')?.index ?? args.length;
        return ['skein', command, ...args.map(withoutLogin).toSpliced(end, 0, ...more)]
          .map(shellWord)
          .join(' ');
      },
      text: (name) => (typeof values[name] === 'string' ? values[name] : null),
      all: (name) =>
        Array.isArray(values[name])
          ? values[name].filter((value) => typeof value === 'string')
          : [],
      on: (name) => values[name] === true,
      number: (name) => convertedValues<number>(name)[0] ?? null,
      value: <T>(name: string) => convertedValues<T>(name)[0] ?? null,
      values: convertedValues,
    },
  };
}

/** Refuses a flag that belongs to other subcommands, because this one would ignore it. */
export function checkSubcommandFlags(
  command: string,
  subcommand: string,
  flags: Flags,
  parsed: Parsed,
): Outcome<null> {
  for (const name of parsed.given) {
    const owners = flags[name]?.subcommands;
    if (owners === undefined || owners.includes(subcommand)) continue;
    return usage(
      `skein ${command} ${subcommand} has no flag --${name}; it is for ${owners.join(', ')}`,
      `skein help ${command}`,
    );
  }
  return { ok: true, value: null };
}

/**
 * Writes out the value of each flag whose optional value was left out. The positions of the
 * arguments stay the same.
 */
function withImplicitValues(args: readonly string[], flags: Flags): string[] {
  const end = args.includes('--') ? args.indexOf('--') : args.length;
  return args.map((word, index) => {
    const implicit =
      index < end && word.startsWith('--') ? flags[word.slice(2)]?.implicit : undefined;
    return implicit === undefined || !(args[index + 1] ?? '-').startsWith('-')
      ? word
      : `${word}=${implicit}`;
  });
}

/** The type of a flag's value for this subcommand, or null if the value is not validated. */
function declaredType(
  { accepts, acceptsIn = {} }: Flag,
  firstArgument: string | undefined,
): FlagType | null {
  const key = firstArgument ?? NO_SUBCOMMAND;
  return (Object.hasOwn(acceptsIn, key) ? acceptsIn[key] : accepts) ?? null;
}

/** Checks `required`, `needs` and `excludes` of one flag. */
function checkRelations(
  command: string,
  name: string,
  flags: Flags,
  given: ReadonlyMap<string, unknown>,
): Outcome<null> {
  const { required, needs = [], excludes } = flags[name]!;
  if (!given.has(name)) {
    return required === undefined
      ? { ok: true, value: null }
      : usage(`skein ${command} requires --${name} with ${required.what}`, required.example);
  }
  const missing = needs.filter((other) => !given.has(other));
  if (missing.length > 0) {
    const additions = missing.map((other) =>
      `--${other} ${flags[other]!.accepts?.example ?? flags[other]!.value ?? ''}`.trim(),
    );
    return usage(
      `--${name} needs ${needs.map((other) => `--${other}`).join(' and ')}`,
      `add ${additions.join(' ')}`,
    );
  }
  const conflict = excludes?.flags.find((other) => given.has(other));
  if (conflict === undefined) return { ok: true, value: null };
  const reason = excludes?.because === undefined ? '' : `: ${excludes.because}`;
  return usage(
    `--${name} cannot be combined with --${conflict}${reason}`,
    `pass either --${name} or --${conflict}`,
  );
}

/** Converts the values of one flag, and rejects an invalid value or a repeated `uniqueKey`. */
function convertValues(
  command: string,
  name: string,
  type: FlagType,
  texts: readonly string[],
): Outcome<readonly unknown[]> {
  const values = texts.map((text) => type.parse(text));
  const invalid = texts[values.indexOf(null)];
  if (invalid !== undefined) {
    const advice =
      type.choices === undefined ? `, such as ${type.example}` : hint(invalid, type.choices);
    return usage(
      `invalid --${name} "${invalid}": expected ${type.expected}${advice}`,
      type.next ?? `skein help ${command}`,
    );
  }
  const keys = texts.flatMap((text) => type.uniqueKey?.(text) ?? []);
  const repeated = keys.find((key, index) => keys.indexOf(key) < index);
  return repeated === undefined
    ? { ok: true, value: values }
    : usage(`--${name} ${repeated} is given twice`, 'remove one of them');
}

/**
 * Masks the credentials in a value of `--store` or `--nats`, so that the command line can be
 * printed.
 */
function withoutLogin(argument: string, index: number, all: readonly string[]): string {
  const isAddress =
    /^--(store|nats)=/.test(argument) || /^--(store|nats)$/.test(all[index - 1] ?? '');
  return isAddress
    ? argument
        .replace(/^((?:--\w+=)?(?:\w+:\/\/)?).*@/s, '$1***@')
        .replace(/(password=)[^&]*/g, '$1***')
    : argument;
}

/**
 * A failed outcome for a usage error (exit code 2). `what` states the mistake, and `next` what to
 * do about it.
 */
export function usage(
  what: string,
  next: string,
): { readonly ok: false; readonly problem: Problem } {
  return { ok: false, problem: { kind: 'usage', what, details: [], next } };
}

/** The flags with which a command reaches a cluster. */
export const CLUSTER: Flags = {
  store: {
    type: 'string',
    value: 'URL',
    help: 'PostgreSQL database of a cluster',
    default: 'SKEIN_STORE',
  },
  nats: {
    type: 'string',
    value: 'URL',
    help: 'NATS servers of a cluster, separated by commas',
    default: 'SKEIN_NATS',
  },
  'region-store': {
    type: 'string',
    multiple: true,
    value: 'REGION=URL',
    help: "PostgreSQL database of a region's partitions, or main",
    default: 'SKEIN_REGION_STORES',
  },
};

/** For the commands that cover every fleet of a cluster's database. */
export const ON_CLUSTER: Flags = {
  ...CLUSTER,
  local: {
    type: 'boolean',
    help: 'Work on the state directory, even if it is the home of a cluster node',
  },
};

/** For the commands that cover one fleet of a cluster. */
export const ON_CLUSTER_FLEET: Flags = {
  ...ON_CLUSTER,
  fleet: { type: 'string', value: 'NAME', help: 'Fleet of a cluster', default: 'the only one' },
};

/**
 * The flags with which `skein cancel` can only mean a message of a fleet, and not a task of a run.
 */
export const MESSAGE_ONLY_FLAGS: readonly string[] = [
  'all',
  'user',
  'fleet',
  'home',
  ...Object.keys(CLUSTER),
];
