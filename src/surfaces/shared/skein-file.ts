/**
 * `skein.yaml`: what it may hold, and what is wrong with it, by line. It says which agents exist; only the command line (or SKEIN_AGENT)
 * says which are used, because they cost money. Loaded where there is such a file. Pure: text in, a value out.
 */
import type { Static } from 'typebox';
import { isMap as isMapNode, LineCounter, parseDocument } from 'yaml';
import type { Outcome, Problem } from '../../platform/index.ts';
import { HALT_SCOPES } from '../../protocol/halt-order.ts';
import { REVIEW_KINDS, type ReviewKind } from '../../protocol/review-kinds.ts';
import { checking, Type } from '../../protocol/schema.ts';
import { AgentAmounts, EachAmounts, RunAmounts } from './limits.ts';
import { hint } from './nearest.ts';

const closed = { additionalProperties: false } as const;
const Line = Type.String({ minLength: 1, maxLength: 4096 });
const Word = Type.String({ minLength: 1, maxLength: 200 });
const Minutes = Type.Number({ exclusiveMinimum: 0, maximum: 7 * 24 * 60 });
const Usd = Type.Number({ minimum: 0, maximum: 1_000_000 });

const CheckEntry = Type.Object(
  {
    name: Type.Optional(Word),
    command: Line,
    directory: Type.Optional(Type.String({ maxLength: 1024 })),
    kind: Type.Optional(Type.Union([Type.Literal('tests'), Type.Literal('findings'), Type.Literal('build')])),
    minutes: Type.Optional(Minutes),
    /** Glob of the JUnit XML reports that the command writes. */
    junit: Type.Optional(Type.String({ minLength: 1, maxLength: 1024 })),
  },
  closed,
);
/** What a halt may name to stop it: `venue/x`, `client/acme`. */
const Scopes = Type.Optional(
  Type.Array(Type.String({ pattern: `^(?:${HALT_SCOPES.join('|')})/[!-~]{1,200}$` }), { maxItems: 14 }),
);
const Shared = {
  'pass-env': Type.Optional(Type.Array(Word, { maxItems: 64 })),
  minutes: Type.Optional(Minutes),
  limits: Type.Optional(AgentAmounts),
  scopes: Scopes,
};
const Args = { args: Type.Optional(Type.Array(Type.String({ maxLength: 4096 }), { maxItems: 64 })) };
const Price = Type.Optional(Usd);
/** An agent is exactly one of these; the key tells which. */
export const AGENTS = {
  preset: Type.Object({ preset: Word, ...Args, ...Shared, price: Price }, closed),
  command: Type.Object({ command: Line, ...Args, ...Shared, price: Price }, closed),
  model: Type.Object(
    {
      /** `openai-compatible/qwen3` */
      model: Type.String({ pattern: '^[a-z0-9][a-z0-9-]{0,63}/\\S{1,200}$' }),
      baseUrl: Type.Optional(Type.String({ pattern: '^https?://', maxLength: 2048 })),
      /** Name of the variable that holds the key. */
      apiKeyEnv: Type.Optional(Type.String({ pattern: '^[A-Za-z_][A-Za-z0-9_]{0,199}$' })),
      /** Of one attempt, or of a million tokens in and out. */
      price: Type.Optional(Type.Union([Usd, Type.Object({ input: Usd, output: Usd }, closed)])),
      steps: Type.Optional(Type.Integer({ minimum: 1, maximum: 1000 })),
      tokens: Type.Optional(Type.Integer({ minimum: 1, maximum: 1_000_000_000 })),
      ...Shared,
    },
    closed,
  ),
} as const;
const AgentEntry = Type.Union([AGENTS.preset, AGENTS.command, AGENTS.model]);
export type AgentEntry = Static<typeof AgentEntry>;
const AGENT_NAME = '^[A-Za-z][A-Za-z0-9_-]{0,63}$';
export const SkeinFile = Type.Object(
  {
    checks: Type.Optional(Type.Array(Type.Union([Line, CheckEntry]), { maxItems: 256 })),
    setup: Type.Optional(Line),
    /** Kinds of change that land without review. */
    allow: Type.Optional(Type.Array(Type.Unsafe<ReviewKind>({ type: 'string', enum: [...REVIEW_KINDS] }), { maxItems: 32 })),
    /** What sandboxed programs are granted in addition to the defaults. */
    sandbox: Type.Optional(
      Type.Object(
        {
          read: Type.Optional(Type.Array(Line, { maxItems: 128 })),
          files: Type.Optional(Type.Array(Line, { maxItems: 128 })),
          services: Type.Optional(
            Type.Array(Type.Union([Line, Type.Integer({ minimum: 1, maximum: 65_535 })]), { maxItems: 128 }),
          ),
        },
        closed,
      ),
    ),
    /** Template for the messages of landed commits. */
    'commit-message': Type.Optional(Line),
    agents: Type.Optional(
      Type.Unsafe<Record<string, AgentEntry>>({ type: 'object', patternProperties: { [AGENT_NAME]: AgentEntry }, ...closed }),
    ),
    limits: Type.Optional(
      Type.Object(
        {
          minutes: Type.Optional(Minutes),
          agents: Type.Optional(Type.Integer({ minimum: 1, maximum: 1024 })),
          checks: Type.Optional(Type.Integer({ minimum: 1, maximum: 1024 })),
          attempts: Type.Optional(Type.Integer({ minimum: 1, maximum: 100 })),
          cost: Type.Optional(Usd),
          /** For all runs of this repository within 24 hours. */
          'cost-day': Type.Optional(Usd),
          /** For everything that a run starts, together. */
          run: Type.Optional(RunAmounts),
          /** For each attempt of an agent. */
          each: Type.Optional(EachAmounts),
        },
        closed,
      ),
    ),
    scopes: Scopes,
    policies: Type.Optional(
      Type.Object(
        {
          /** Exit 1 for anything left open or red, given or not. */
          'fail-on': Type.Optional(Type.Literal('open')),
          /** Start nothing where agents and checks cannot be held this far. */
          sandbox: Type.Optional(Type.Literal('full')),
        },
        closed,
      ),
    ),
  },
  { ...closed, $id: 'urn:skein:schema:skein-yaml.v1', title: 'skein.yaml' },
);
export type SkeinFile = Static<typeof SkeinFile>;

const FILE_LENGTH_MAX = 1024 * 1024;

export function parseSkeinFile(text: string, name = 'skein.yaml'): Outcome<SkeinFile> {
  const refuse = (details: string[]): { ok: false; problem: Problem } => ({
    ok: false,
    problem: { kind: 'missing', what: `${name} cannot be used`, details, next: `correct ${name}; nothing was started` },
  });
  if (text.length > FILE_LENGTH_MAX) return refuse([`${name} has ${text.length} characters; ${FILE_LENGTH_MAX} are the most`]);
  const lines = new LineCounter();
  const document = parseDocument(text, { lineCounter: lines, prettyErrors: false });
  const at = (offset: number): string => `${name}:${lines.linePos(offset).line}`;
  if (document.errors.length > 0) return refuse(document.errors.map((error) => `${at(error.pos[0])}: ${error.message}`));
  // Aliases are bounded by the parser, so a small file cannot become a large value.
  let value: unknown;
  try {
    value = document.toJS({ maxAliasCount: 100 }) ?? {};
  } catch (error) {
    return refuse([`${name}: ${(error as Error).message}`]);
  }
  const details = problemsOf(value).map(({ path, message }) => {
    const parent = document.getIn(path.slice(0, -1), true);
    const key = isMapNode(parent) ? parent.items.find((pair) => String(pair.key) === path.at(-1))?.key : null;
    const node = (key ?? document.getIn(path, true) ?? parent) as { range?: number[] } | null | undefined;
    return `${at(node?.range?.[0] ?? 0)}: ${message}`;
  });
  return details.length > 0 ? refuse(details) : { ok: true, value: value as SkeinFile };
}

interface Finding {
  readonly path: string[];
  readonly message: string;
}

const KINDS = ['preset', 'command', 'model'] as const;

function isMap(thing: unknown): thing is Record<string, unknown> {
  return typeof thing === 'object' && thing !== null && !Array.isArray(thing);
}

function problemsOf(value: unknown): Finding[] {
  const found = new Map<string, Finding>();
  const add = (path: string[], message: string): void => {
    const key = path.join('/');
    if (!found.has(key)) found.set(key, { path, message });
  };
  const wrong = (above: readonly string[], error: { keyword: string; instancePath: string; message: string }): void => {
    if (error.keyword === 'additionalProperties') return; // named with the nearest key
    const steps = error.instancePath.split('/').slice(1);
    const path = [...above, ...steps.map((part) => part.replaceAll('~1', '/').replaceAll('~0', '~'))];
    if ([...found.keys()].some((key) => key === path.join('/') || key.startsWith(`${path.join('/')}/`))) return;
    add(path, `${path.join('.')} ${error.message}`);
  };
  const keys = (thing: unknown, path: string[], known: readonly string[]): void => {
    if (!isMap(thing)) return;
    for (const key of Object.keys(thing))
      if (!known.includes(key)) add([...path, key], `unknown key "${key}"${hint(key, known)} (known: ${known.join(', ')})`);
  };
  if (!isMap(value)) return [{ path: [], message: `the file is a map of ${Object.keys(SkeinFile.properties).join(', ')}` }];
  keys(value, [], Object.keys(SkeinFile.properties));
  for (const key of ['limits', 'policies', 'sandbox'] as const)
    keys(value[key], [key], Object.keys(SkeinFile.properties[key].properties));
  if (Array.isArray(value.allow))
    for (const [i, kind] of value.allow.entries())
      if (!REVIEW_KINDS.some((known) => known === kind))
        add(
          ['allow', String(i)],
          `${JSON.stringify(kind)} is not a kind of change${hint(String(kind), REVIEW_KINDS)} (known: ${REVIEW_KINDS.join(', ')})`,
        );
  if (isMap(value.limits)) {
    keys(value.limits.run, ['limits', 'run'], Object.keys(RunAmounts.properties));
    keys(value.limits.each, ['limits', 'each'], Object.keys(EachAmounts.properties));
  }
  if (isMap(value.agents)) {
    for (const [name, agent] of Object.entries(value.agents)) {
      const path = ['agents', name];
      if (!new RegExp(AGENT_NAME).test(name))
        add(path, `"${name}" is no name for an agent: a letter, then letters, digits, - and _, at most 64`);
      const kinds = isMap(agent) ? KINDS.filter((kind) => Object.hasOwn(agent, kind)) : [];
      if (kinds.length !== 1) {
        add(path, `agent ${name} needs exactly one of preset:, command: and model:`);
        continue;
      }
      const schema = AGENTS[kinds[0]!];
      keys(agent, path, Object.keys(schema.properties));
      if (isMap(agent)) keys(agent.limits, [...path, 'limits'], Object.keys(AgentAmounts.properties));
      // By itself: an agent that fits no kind would be told only that.
      for (const error of checking().Errors(schema, agent)[1]) wrong(path, error);
    }
  }
  if (Array.isArray(value.checks))
    for (const [i, check] of value.checks.entries()) {
      keys(check, ['checks', String(i)], Object.keys(CheckEntry.properties));
      // By itself: a map with one wrong value would be told that it must be a string.
      if (isMap(check)) for (const error of checking().Errors(CheckEntry, check)[1]) wrong(['checks', String(i)], error);
    }
  for (const error of checking().Errors(SkeinFile, value)[1]) wrong([], error);
  return [...found.values()].slice(0, 20);
}
