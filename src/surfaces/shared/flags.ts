/** The flags of every verb as one table: parsing, help and the nearest-flag hint all read it. Pure. */
import { parseArgs } from 'node:util';
import { shellWord } from '../../kernel/shell-quote.ts';
import type { Outcome, Problem } from '../../platform/index.ts';
import { hint } from './nearest.ts';

export interface Flag {
  readonly type: 'boolean' | 'string';
  readonly multiple?: true;
  readonly short?: string;
  /** Placeholder of the value in help. */
  readonly value?: string;
  readonly help: string;
}

export type Flags = Readonly<Record<string, Flag>>;

export const COMMON: Flags = {
  json: { type: 'boolean', help: 'one JSON document on stdout, as when stdout is not a terminal' },
  help: { type: 'boolean', short: 'h', help: 'say what this verb does' },
};

export const LIMITS: Flags = {
  'max-minutes': { type: 'string', value: 'N', help: 'time box of this sitting (10)' },
  'max-agents': { type: 'string', value: 'N', help: 'agents at once (as cores and free memory allow)' },
  'max-attempts': { type: 'string', value: 'N', help: 'failed attempts before a task is left to a person (3)' },
  'max-cost': { type: 'string', value: 'USD', help: 'money cap of the whole run (20, of what is known)' },
  'max-cost-day': { type: 'string', value: 'USD', help: 'money cap of all runs here within 24 hours (none)' },
  limit: {
    type: 'string',
    multiple: true,
    value: 'WHO.WHAT=N',
    help: 'run, each or an agent, and tokens, memory, processes, files, cost, agents or minutes: each.memory=4G, claude.agents=2',
  },
};

export const ELSEWHERE: Flags = {
  on: {
    type: 'string',
    multiple: true,
    value: 'HOST:DIR',
    help: 'agents also run in the clone of this repository in DIR on HOST, by ssh; or a command that ends in `skein worker`',
  },
};

export const LISTEN: Flags = {
  listen: {
    type: 'string',
    value: 'PORT',
    help: 'serve /metrics, /healthz and /readyz on 127.0.0.1 while it runs; 0 = any port',
  },
};

export const FAIL_ON: Flags = {
  'fail-on': { type: 'string', value: 'open', help: 'open: exit 1 for anything left open or red, given or not' },
};

/** Of every verb that loosens something: loosening.ts. */
export const YES: Flags = { yes: { type: 'boolean', help: 'for scripts: this loosens what holds, and is meant' } };

export const RUN: Flags = {
  message: { type: 'string', short: 'm', multiple: true, value: 'TEXT', help: 'a task in words; may be repeated' },
  agent: {
    type: 'string',
    short: 'a',
    multiple: true,
    value: 'SPEC',
    help: 'claude, codex, gemini, opencode, aider (each with its flags: "claude --model haiku"), acp:COMMAND, a name from skein.yaml, model:PROVIDER/NAME, recorded:DIR, or a command: "./fix.sh {task}"',
  },
  goal: {
    type: 'string',
    multiple: true,
    value: 'GOAL',
    help: 'find work: types, lint, "codemod RULE.yaml"; without tasks and goals: what the repository itself asks for',
  },
  mutants: { type: 'boolean', help: 'measure what the checks notice also outside a full sandbox, by running changed copies' },
  ...LIMITS,
  ...ELSEWHERE,
  check: { type: 'string', multiple: true, value: 'CMD', help: 'a check to use instead of those found; may be repeated' },
  'model-price': {
    type: 'string',
    value: 'IN/OUT',
    help: 'USD for a million tokens of model agents; without it their cost is unknown',
  },
  'pass-env': { type: 'string', multiple: true, value: 'NAME', help: 'give this variable back to agents and checks' },
  allow: {
    type: 'string',
    multiple: true,
    value: 'KIND',
    help: 'land this kind of change without review: dependency, lock-file, ci, ... (see skein help review)',
  },
  reviewer: { type: 'string', value: 'SPEC', help: 'an agent that compares each diff with its task and can hold it for review' },
  'sandbox-read': {
    type: 'string',
    multiple: true,
    value: 'PATH',
    help: 'let agents and checks read a path that the sandbox hides, such as ~/.aws',
  },
  'sandbox-file': {
    type: 'string',
    multiple: true,
    value: 'GLOB',
    help: 'copy git-ignored files, such as .env.test, into every checkout',
  },
  'sandbox-service': {
    type: 'string',
    multiple: true,
    value: 'PORT',
    help: 'let checks reach a local service: a TCP port or the path of a Unix socket',
  },
  'no-sandbox': { type: 'boolean', help: 'run agents and checks as you' },
  ...FAIL_ON,
};

export interface Parsed {
  readonly words: readonly string[];
  /** The command as it was given, quoted for a shell, with `more` flags added. */
  commandLine(...more: readonly string[]): string;
  text(name: string): string | null;
  all(name: string): readonly string[];
  on(name: string): boolean;
}

/** Every mistake is found here, before anything else happens. */
export function parseFlags(verb: string, args: readonly string[], flags: Flags, wordsMax: number): Outcome<Parsed> {
  const known = { ...flags, ...COMMON };
  const options = Object.fromEntries(
    Object.entries(known).map(([name, flag]) => [
      name,
      { type: flag.type, multiple: flag.multiple === true, ...(flag.short === undefined ? {} : { short: flag.short }) },
    ]),
  );
  const { tokens, values, positionals } = parseArgs({
    args: [...args],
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
      const near = hint(token.name, Object.keys(known)).replace('did you mean ', 'did you mean --');
      return usage(`skein ${verb} has no flag ${token.rawName}${near}`, `skein help ${verb}`);
    }
    if (flag.type === 'boolean' && token.value !== undefined)
      return usage(`${token.rawName} takes no value, but has "${token.value}"`, `skein help ${verb}`);
    if (flag.type === 'string' && (token.value === undefined || token.value === ''))
      return usage(`${token.rawName} needs a value: ${token.rawName} ${flag.value}`, `skein help ${verb}`);
    // `--agent --json` is a forgotten value, not an agent called --json.
    if (flag.type === 'string' && token.inlineValue === false && /^--?[a-z]/.test(token.value ?? ''))
      return usage(`${token.rawName} needs a value before ${token.value}`, `--${token.name}=${token.value} if that is the value`);
    if (flag.multiple !== true && seen.has(token.name)) return usage(`${token.rawName} is given twice`, 'give it once');
    seen.add(token.name);
  }
  if (positionals.length > wordsMax) {
    const extra = positionals[wordsMax]!;
    return usage(`skein ${verb} does not know what to do with "${extra}"`, `skein help ${verb}`);
  }
  return {
    ok: true,
    value: {
      words: positionals,
      commandLine: (...more) => {
        const end = tokens.find(({ kind }) => kind === 'option-terminator')?.index ?? args.length;
        return ['skein', verb, ...args.toSpliced(end, 0, ...more)].map(shellWord).join(' ');
      },
      text: (name) => (typeof values[name] === 'string' ? values[name] : null),
      all: (name) => (Array.isArray(values[name]) ? values[name].filter((value) => typeof value === 'string') : []),
      on: (name) => values[name] === true,
    },
  };
}

export function usage(what: string, next: string): { readonly ok: false; readonly problem: Problem } {
  return { ok: false, problem: { kind: 'usage', what, details: [], next } };
}
