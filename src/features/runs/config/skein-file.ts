/**
 * The schema of `skein.yaml`, and a parser that reports each problem with its line. The file
 * defines agents, but only the command line or `SKEIN_AGENT` selects them, because they cost money.
 * This module does no I/O, and is loaded only if the file exists.
 */
import type { Static, TObject, TSchema } from 'typebox';
import { isMap as isMapNode, LineCounter, parseDocument, type YAMLError } from 'yaml';
import { isRecord } from '../../../core/kernel/copy.ts';
import type { Outcome, Problem } from '../../../platform/index.ts';
import { CANDIDATES_MAX, EVIDENCE_DEPTHS, REQUIRED_LABELS } from '../contracts/evidence-options.ts';
import { HALT_SCOPES } from '../../../core/protocol/halts/halt-order.ts';
import {
  FLAG_KINDS,
  type FlagKind,
  REVIEW_KINDS,
  type ReviewKind,
  PRESET_NAMES,
  ROUTING_STRATEGIES,
  type RoutingStrategy,
} from '../contracts/run-options.ts';
import { validatorLibrary, Type } from '../../../core/protocol/schemas/schema.ts';
import { described } from '../../../core/protocol/schemas/described.ts';
import { findJobProblems, keepJobTexts } from './job-problems.ts';
import { JobEntry, Jobs, JobServiceEntry, StepEntry } from './jobs.ts';
import { AgentAmounts, EachAmounts, RunAmounts } from './limits.ts';
import { KNOWN_SERVICES, type ServiceName } from './known-services.ts';
import { hint } from '../../../core/kernel/edit-distance.ts';

const closed = { additionalProperties: false } as const;
const Line = Type.String({ minLength: 1, maxLength: 4096 });
const Word = Type.String({ minLength: 1, maxLength: 200 });
const Minutes = Type.Number({ exclusiveMinimum: 0, maximum: 7 * 24 * 60 });
const Usd = Type.Number({ minimum: 0, maximum: 1_000_000 });

/**
 * Declares an optional key. Its description ends in "Default: ...", which fills the Default column
 * of `docs/reference/skein-yaml.md`. Only a list or a mapping may leave that out, and is then empty
 * by default.
 */
const option = <T extends TSchema>(description: string, schema: T) =>
  Type.Optional(described(description, schema));

const CheckEntry = Type.Object(
  {
    name: option('Name in output and reports. Default: the command.', Word),
    command: described('Shell command to run.', Line),
    directory: option(
      'Working directory, relative to the repository. Default: its root.',
      Type.String({ maxLength: 1024 }),
    ),
    kind: option(
      'How to read the result: as test results, as diagnostics of a linter or compiler, or by exit code alone. Default: inferred from the command.',
      Type.Union([Type.Literal('tests'), Type.Literal('findings'), Type.Literal('build')]),
    ),
    minutes: option('Time limit in minutes. Default: 10.', Minutes),
    junit: option(
      "Glob of the JUnit XML reports that the command writes, relative to the check's directory. Default: the locations that Maven and Gradle use.",
      Type.String({ minLength: 1, maxLength: 1024 }),
    ),
    sarif: option(
      "Glob of the SARIF 2.1.0 reports that the command writes, relative to the check's directory, or `stdout`. Default: SARIF on standard output is detected.",
      Type.String({ minLength: 1, maxLength: 1024 }),
    ),
    'sarif-level': option(
      'Lowest level of a SARIF result that counts. Default: `warning`.',
      Type.Unsafe<'note' | 'warning' | 'error'>({
        type: 'string',
        enum: ['note', 'warning', 'error'],
      }),
    ),
  },
  closed,
);
const ServiceEntry = Type.Object(
  {
    name: described(
      "Its name. That of a service in CI replaces CI's image.",
      Type.String({ pattern: '^[A-Za-z0-9][A-Za-z0-9_.-]{0,63}$' }),
    ),
    command: option(
      "Shell command that runs the server in the foreground, on the port `{port}` or `$PORT`. Default: Skein's own, for a server that it knows by this name.",
      Line,
    ),
    port: option(
      "Its port where a check has a network of its own. Default: a known server's usual one, or a free one.",
      Type.Integer({ minimum: 1024, maximum: 65_535 }),
    ),
    env: option(
      'Variables for checks and agents. Their values may contain `{port}`. Default: none.',
      Type.Unsafe<Record<string, string>>({
        type: 'object',
        patternProperties: { '^[A-Za-z_][A-Za-z0-9_]*$': Type.String({ maxLength: 2048 }) },
        ...closed,
      }),
    ),
  },
  closed,
);
const PreviewProcessKeys = {
  command: option('Shell command that serves the application on `$PORT`. Default: detected.', Line),
  directory: option(
    'Its working directory, relative to the repository. Default: the top, or where it is detected.',
    Line,
  ),
  port: option(
    'The port on which it listens. Default: a free one, in `$PORT`.',
    Type.Integer({ minimum: 1, maximum: 65_535 }),
  ),
};
const PreviewProcess = Type.Object(PreviewProcessKeys, closed);
const PreviewEntry = Type.Object(
  {
    ...PreviewProcessKeys,
    processes: option(
      'Several processes, each with its own `command`, `directory` and `port`. The first serves the page. Default: detected.',
      Type.Array(PreviewProcess, { minItems: 1, maxItems: 16 }),
    ),
    'idle-minutes': option(
      'Minutes without a request after which the preview stops. Default: 30.',
      Minutes,
    ),
  },
  closed,
);
const Scopes = Type.Array(Type.String({ pattern: `^(?:${HALT_SCOPES.join('|')})/[!-~]{1,200}$` }), {
  maxItems: 14,
});
/** The keys that every kind of agent has. */
const CommonAgentKeys = {
  description: option(
    'One line about this agent, shown by `skein agents`. Default: none.',
    Type.String({ minLength: 1, maxLength: 500 }),
  ),
  capabilities: option(
    'What this agent can do, as labels such as `typescript`. Case is ignored.',
    Type.Array(Type.String({ pattern: '^[A-Za-z0-9][A-Za-z0-9+#._/-]{0,63}$' }), { maxItems: 64 }),
  ),
  'pass-env': option(
    'Names of environment variables to pass to this agent.',
    Type.Array(Word, { maxItems: 64 }),
  ),
  minutes: option('Time limit of one attempt in minutes. Default: 30.', Minutes),
  limits: option('Limits for all attempts of this agent together.', AgentAmounts),
  scopes: option('Scopes such as `venue/x`. Halting one of them stops this agent.', Scopes),
};
const TokenPrice = Type.Object(
  {
    input: described('USD per million input tokens.', Usd),
    output: described('USD per million output tokens.', Usd),
    cacheRead: option('USD per million input tokens read from the cache. Default: `input`.', Usd),
    cacheWrite: option(
      'USD per million input tokens written to the cache. Default: 1.25 times `input`.',
      Usd,
    ),
  },
  closed,
);
const AgentPrice = option(
  'Price in USD per million tokens, or of one attempt that reports no cost. Default: the reported cost, or list prices.',
  Type.Union([Usd, TokenPrice]),
);
const QUOTED_PRESETS = PRESET_NAMES.map((name) => `\`${name}\``);

/** The keys of agents that run an external program: presets and shell commands. */
const ProgramAgentKeys = {
  state: option(
    'Folders, absolute or starting with `~/`, in which the agent keeps its login and sessions. They stay writable in the full sandbox, in addition to those of a preset.',
    Type.Array(Type.String({ minLength: 1, maxLength: 4096 }), { maxItems: 64 }),
  ),
  args: option(
    'Additional command-line arguments.',
    Type.Array(Type.String({ maxLength: 4096 }), { maxItems: 64 }),
  ),
  ...CommonAgentKeys,
  price: option(
    'Price of one attempt in USD, charged when the agent reports no cost. Default: unknown.',
    Usd,
  ),
};
/**
 * The schemas of the three kinds of agent. An agent's entry has exactly one of the keys `preset`,
 * `command` and `model`, which selects its schema.
 */
export const AGENTS = {
  preset: Type.Object(
    {
      preset: described(
        `Built-in agent: ${QUOTED_PRESETS.slice(0, -1).join(', ')} or ${QUOTED_PRESETS.at(-1)}.`,
        Word,
      ),
      ...ProgramAgentKeys,
      price: AgentPrice,
    },
    closed,
  ),
  command: Type.Object(
    {
      command: described(
        'Shell command that edits the clone. It may contain placeholders such as `{task}`.',
        Line,
      ),
      ...ProgramAgentKeys,
    },
    closed,
  ),
  model: Type.Object(
    {
      model: described(
        "Model for Skein's own agent, as `PROVIDER/NAME`. Needs the packages `ai` and `@ai-sdk/PROVIDER`.",
        Type.String({ pattern: '^[a-z0-9][a-z0-9-]{0,63}/\\S{1,200}$' }),
      ),
      baseUrl: option(
        "URL of the model API. Default: `SKEIN_MODEL_BASE_URL`, or the provider's.",
        Type.String({ pattern: '^https?://', maxLength: 2048 }),
      ),
      apiKeyEnv: option(
        "Name of the variable that holds the API key. Default: the provider's, such as `OPENAI_API_KEY`.",
        Type.String({ pattern: '^[A-Za-z_][A-Za-z0-9_]{0,199}$' }),
      ),
      price: AgentPrice,
      steps: option(
        'Maximum number of model calls per attempt. Default: 60.',
        Type.Integer({ minimum: 1, maximum: 1000 }),
      ),
      tokens: option(
        'Maximum number of tokens per attempt. Default: 2000000.',
        Type.Integer({ minimum: 1, maximum: 1_000_000_000 }),
      ),
      shell: option(
        "Let the model run commands in the checks' sandbox. Needs the full sandbox. Default: false.",
        Type.Boolean(),
      ),
      request: option(
        'Further fields of each request, such as `temperature`, `max_tokens` or `reasoning_effort`.',
        Type.Unsafe<Record<string, unknown>>({ type: 'object' }),
      ),
      context: option(
        'What the model is sent besides its task.',
        Type.Object(
          {
            map: option(
              'Size of the repository map in characters, or 0 for none. Default: 24000, or less in a small window.',
              Type.Integer({ minimum: 0, maximum: 1_000_000 }),
            ),
            share: option(
              'Put one map before all tasks. With `false`, each attempt gets a current map after its task. Default: true.',
              Type.Boolean(),
            ),
            prune: option(
              'Drop superseded, failed and unused results from the conversation. Default: false.',
              Type.Boolean(),
            ),
            resume: option(
              'Continue the conversation in a repair, after a limit and after a reply. Default: true.',
              Type.Boolean(),
            ),
            window: option(
              "The model's context window in tokens. Default: what the server reports, or else 100000.",
              Type.Integer({ minimum: 1024, maximum: 100_000_000 }),
            ),
            cache: option(
              'Which fields request prompt caching. Default: `auto`.',
              Type.Union([
                Type.Literal('auto'),
                Type.Literal('anthropic'),
                Type.Literal('openai'),
                Type.Literal('llama.cpp'),
                Type.Literal('none'),
              ]),
            ),
          },
          closed,
        ),
      ),
      ...CommonAgentKeys,
    },
    closed,
  ),
} as const;
const AgentEntry = Type.Union([AGENTS.preset, AGENTS.command, AGENTS.model]);
export type AgentEntry = Static<typeof AgentEntry>;
const AGENT_NAME = '^[A-Za-z][A-Za-z0-9_-]{0,63}$';
const Concurrency = Type.Integer({ minimum: 1, maximum: 1024 });
export const SkeinFile = Type.Object(
  {
    checks: option(
      'Commands that judge each change. Listing any turns detection off, and `--check` replaces the list. Default: detected.',
      Type.Array(Type.Union([Line, CheckEntry]), { maxItems: 256 }),
    ),
    jobs: option(
      "Jobs that judge each change, by name. Each replaces CI's job of that name, and `false` leaves that out. Default: CI's jobs.",
      Jobs,
    ),
    setup: option(
      'Shell command that prepares a fresh clone, when the installed dependencies are not enough. Default: none.',
      Line,
    ),
    services: option(
      "Servers of which every check and agent gets its own, empty one. `[]` turns off those of CI too. Default: those of CI's jobs.",
      Type.Array(
        Type.Union([
          Type.Unsafe<ServiceName>({ type: 'string', enum: Object.keys(KNOWN_SERVICES) }),
          ServiceEntry,
        ]),
        {
          maxItems: 8,
        },
      ),
    ),
    directory: option(
      'Working directory of the tasks that name none, relative to the top of the repository. `--directory` takes precedence. Default: the top.',
      Line,
    ),
    allow: option(
      'Kinds of change that become ready without review. `--allow` adds to the list.',
      Type.Array(Type.Unsafe<ReviewKind>({ type: 'string', enum: [...REVIEW_KINDS] }), {
        maxItems: 32,
      }),
    ),
    hold: option(
      'Flags that hold a change for review. `--hold` adds to the list. Default: they are only shown.',
      Type.Array(Type.Unsafe<FlagKind>({ type: 'string', enum: [...FLAG_KINDS] }), {
        maxItems: 32,
      }),
    ),
    quarantine: option(
      "Holds an agent's changes for review until this many of them have become ready, in any run. `--quarantine` takes precedence. Default: 0.",
      Type.Integer({ minimum: 0, maximum: 1_000_000 }),
    ),
    evidence: option(
      'How much Skein measures of what the tests pin down in a change. `false` means `off`. `--evidence` takes precedence. Default: `quick`, or `full` with `candidates`.',
      Type.Union([
        Type.Literal('off'),
        Type.Literal('quick'),
        Type.Literal('full'),
        Type.Literal(false),
      ]),
    ),
    reproduce: option(
      "Has a separate attempt write failing tests from each task, without seeing its change: `true` for the task's own agent, or a value of `--agent`. It acts only in a run with a selected agent. `--reproduce` takes precedence. Default: false.",
      Type.Union([Type.Boolean(), Line]),
    ),
    reviewer: option(
      'Has the first selected agent that takes a prompt also review each change, and prove its objections with tests. That costs one more attempt per task, and another for a repair. `--reviewer` and `--no-reviewer` take precedence. Default: false.',
      Type.Boolean(),
    ),
    candidates: option(
      'Attempts that each task is given to. The change with the best evidence is kept. `--candidates` takes precedence. Default: 1.',
      Type.Integer({ minimum: 1, maximum: CANDIDATES_MAX }),
    ),
    require: option(
      'The label that a change needs to become ready. A weaker change is sent back once, and then held for review. `confirmed` implies `reproduce`. `--require` takes precedence. Default: `none`.',
      Type.Union([Type.Literal('verified'), Type.Literal('confirmed'), Type.Literal('none')]),
    ),
    regenerate: option(
      'Regenerates derived files in the commit of every change, before the checks run. Default: none.',
      Type.Object(
        {
          command: described(
            'Shell command to run at the top of the repository, in the sandbox.',
            Line,
          ),
          paths: described(
            'Globs of the files that it may write.',
            Type.Array(Type.String({ minLength: 1, maxLength: 1024 }), {
              minItems: 1,
              maxItems: 256,
            }),
          ),
          minutes: option('Time limit in minutes. Default: 10.', Minutes),
        },
        closed,
      ),
    ),
    sandbox: option(
      'What agents and checks can access. The `--sandbox-*` flags add to these lists.',
      Type.Object(
        {
          enabled: option(
            'With `false`, agents and checks run with all your permissions, as with `--no-sandbox`. Default: true, so nothing starts without the full sandbox.',
            Type.Boolean(),
          ),
          read: option(
            'Hidden paths to make readable, such as `~/.aws`.',
            Type.Array(Line, { maxItems: 128 }),
          ),
          files: option(
            'Globs of git-ignored files to copy into every checkout.',
            Type.Array(Line, { maxItems: 128 }),
          ),
          services: option(
            'Local services that agents and checks may reach: TCP ports or paths of Unix sockets.',
            Type.Array(Type.Union([Line, Type.Integer({ minimum: 1, maximum: 65_535 })]), {
              maxItems: 128,
            }),
          ),
        },
        closed,
      ),
    ),
    preview: option(
      'How `skein open --serve` starts the application: a shell command, or a mapping. Default: detected.',
      Type.Union([Line, PreviewEntry]),
    ),
    'commit-message': option(
      'Template for the commit messages of ready changes, with the placeholders `{title}`, `{text}`, `{id}`, `{run}` and `{agent}`. Default: the title and text of the task.',
      Line,
    ),
    questions: option(
      'Whether a task waits for a reply when its agent asks a question. With `false`, that is a failed attempt. Default: true.',
      Type.Boolean(),
    ),
    waitForUsageLimit: option(
      "Whether an agent that reaches its provider's usage limit is paused until the reset. With `false`, the run stops. Default: true.",
      Type.Boolean(),
    ),
    forge: option(
      "The service behind the remote, for pull requests and tickets. Its address comes from the remote's URL. Default: none; `skein pr` uses `gh`.",
      Type.Unsafe<'github' | 'gitlab' | 'gitea'>({
        type: 'string',
        enum: ['github', 'gitlab', 'gitea'],
      }),
    ),
    watch: option(
      'What `skein watch` takes, and from whom.',
      Type.Object(
        {
          people: option(
            'The accounts that may start and steer work: user names on the forge, and e-mail addresses on Linear. Default: none; required with a `forge` or Linear.',
            Type.Array(Word, { maxItems: 10_000 }),
          ),
          tickets: option(
            "`linear:TEAM`, or the path of a task file or folder. Default: the forge's issues.",
            Line,
          ),
          label: option('The label that starts work on a ticket. Default: `skein`.', Word),
          base: option(
            "The branch that pull requests are for. Default: the remote's default branch.",
            Word,
          ),
          merge: option(
            '`true` merges once CI has passed or a named person has approved. `approved` always waits for that person. Default: false.',
            Type.Union([Type.Boolean(), Type.Literal('approved')]),
          ),
          comments: option(
            "Which plain comments of named people on a pull request go to the agent. `addressed` means those that mention Skein's account, start with `/skein` or answer a question. Default: `addressed`.",
            Type.Unsafe<'addressed' | 'all'>({ type: 'string', enum: ['addressed', 'all'] }),
          ),
          rounds: option(
            'Rounds of feedback on one pull request, after which a person has to allow more. Default: 5.',
            Type.Integer({ minimum: 0, maximum: 1000 }),
          ),
          seconds: option(
            'Pause between polls. It grows if a rate limit requires that. Default: 30.',
            Type.Number({ minimum: 0.1, maximum: 86_400 }),
          ),
        },
        closed,
      ),
    ),
    routing: option(
      'How tasks are assigned to several agents. Default: `reputation`.',
      Type.Unsafe<RoutingStrategy>({ type: 'string', enum: [...ROUTING_STRATEGIES] }),
    ),
    agents: option(
      'Agent definitions by name. Defining an agent does not start it; `--agent NAME` does.',
      Type.Unsafe<Record<string, AgentEntry>>({
        type: 'object',
        patternProperties: { [AGENT_NAME]: AgentEntry },
        ...closed,
      }),
    ),
    prices: option(
      "Token prices for attempts that report no cost. A key is a part of a model's name. Default: list prices.",
      Type.Unsafe<Record<string, Static<typeof TokenPrice>>>({
        type: 'object',
        patternProperties: { '^\\S{1,200}$': TokenPrice },
        maxProperties: 256,
        ...closed,
      }),
    ),
    limits: option(
      'Limits of a run. Flags and `SKEIN_MAX_*` variables take precedence.',
      Type.Object(
        {
          minutes: option(
            'Time limit of one session in minutes. Default: none for a task list, 10 for goals.',
            Minutes,
          ),
          agents: option(
            'Maximum number of concurrent agents. Default: as many as cores and memory allow; 4 tickets in `skein watch`.',
            Concurrency,
          ),
          checks: option(
            'Maximum number of changes checked concurrently. Default: half the cores, and three times that if the checks mostly wait.',
            Concurrency,
          ),
          attempts: option(
            'Failed attempts after which a task is left open. Default: 3.',
            Type.Integer({ minimum: 1, maximum: 100 }),
          ),
          cost: option(
            'Budget of the whole run in USD. Default: 20, counting known costs only; 5 for each ticket of `skein watch`.',
            Usd,
          ),
          'cost-day': option(
            "Budget of all the repository's runs per 24 hours in USD. Default: no limit; 20 in `skein mcp --run` and `skein a2a`, and 20 per UTC day in `skein watch`.",
            Usd,
          ),
          run: option('Limits for all processes of a run together.', RunAmounts),
          each: option(
            'Limits for each attempt, and for each run of the tests with a mutant.',
            EachAmounts,
          ),
        },
        closed,
      ),
    ),
    scopes: option(
      'Scopes such as `client/acme`. Halting one of them stops every run of this repository.',
      Scopes,
    ),
    policies: option(
      'Stricter rules for runs.',
      Type.Object(
        {
          'fail-on': option(
            'Also exit with 1 if a check still fails or a task that Skein found is left open. `--fail-on` takes precedence. Default: off.',
            Type.Literal('open'),
          ),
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
    problem: {
      kind: 'missing',
      what: `${name} is not valid`,
      details,
      next: `correct ${name}; nothing was started`,
    },
  });
  if (text.length > FILE_LENGTH_MAX) {
    return refuse([`${name} has ${text.length} characters; the maximum is ${FILE_LENGTH_MAX}`]);
  }
  const lines = new LineCounter();
  const document = parseDocument(text, { lineCounter: lines, prettyErrors: false });
  const at = (offset: number): string => `${name}:${lines.linePos(offset).line}`;
  if (document.errors.length > 0) {
    return refuse(
      document.errors.map((error) => `${at(error.pos[0])}: ${describeSyntaxError(text, error)}`),
    );
  }
  const tagged = keepJobTexts(document);
  if (tagged.length > 0) {
    return refuse(
      tagged.map((offset) => `${at(offset)}: a value that starts with ! must be in quotes`),
    );
  }
  // `maxAliasCount` limits the expansion of YAML aliases, so that a small file cannot become a huge
  // value.
  let value: unknown;
  try {
    value = document.toJS({ maxAliasCount: 100 }) ?? {};
  } catch (error) {
    return refuse([`${name}: ${(error as Error).message}`]);
  }
  const details = findProblems(value).map(({ path, message }) => {
    const parent = document.getIn(path.slice(0, -1), true);
    const key = isMapNode(parent)
      ? parent.items.find((pair) => String(pair.key) === path.at(-1))?.key
      : null;
    const node = (key ?? document.getIn(path, true) ?? parent) as
      | { range?: number[] }
      | null
      | undefined;
    return `${at(node?.range?.[0] ?? 0)}: ${message}`;
  });
  return details.length > 0 ? refuse(details) : { ok: true, value: value as SkeinFile };
}

/**
 * Describes a YAML error. For a value such as `@octocat`, the parser's message does not say what to
 * write.
 */
function describeSyntaxError(text: string, { code, pos: [start], message }: YAMLError): string {
  if (code !== 'BAD_SCALAR_START') return message;
  const value =
    /^.[^\n,\]}]*/
      .exec(text.slice(start, start + 200))?.[0]
      .replace(/\s+#.*/, '')
      .trim() ?? '';
  return `a value that starts with ${text[start]} must be in quotes: write ${JSON.stringify(value)}`;
}

interface Finding {
  readonly path: string[];
  readonly message: string;
}

const KINDS = ['preset', 'command', 'model'] as const;

/**
 * Returns up to 20 problems, at most one per path. Hand-written checks run first, because their
 * messages are more helpful than the schema validator's.
 */
function findProblems(value: unknown): Finding[] {
  const found = new Map<string, Finding>();
  const add = (path: string[], message: string): void => {
    const key = path.join('/');
    if (!found.has(key)) found.set(key, { path, message });
  };
  const addSchemaError = (
    parentPath: readonly string[],
    schema: object,
    error: SchemaError,
  ): void => {
    // `reportUnknownKeys` reports these, with a suggestion.
    if (error.keyword === 'additionalProperties') return;
    const steps = error.instancePath.split('/').slice(1);
    const path = [
      ...parentPath,
      ...steps.map((part) => part.replaceAll('~1', '/').replaceAll('~0', '~')),
    ];
    if (
      [...found.keys()].some(
        (key) => key === path.join('/') || key.startsWith(`${path.join('/')}/`),
      )
    ) {
      return;
    }
    add(path, `${path.join('.')} ${describeSchemaError(schema, error)}`);
  };
  const reportUnknownKeys = (
    candidate: unknown,
    path: string[],
    known: readonly string[],
  ): void => {
    if (!isRecord(candidate)) return;
    for (const key of Object.keys(candidate)) {
      if (!known.includes(key)) {
        add([...path, key], `unknown key "${key}"${hint(key, known)} (known: ${known.join(', ')})`);
      }
    }
  };

  if (!isRecord(value)) {
    return [
      {
        path: [],
        message: `the file must be a mapping with the keys ${Object.keys(SkeinFile.properties).join(', ')}`,
      },
    ];
  }

  if (isRecord(value.policies) && Object.hasOwn(value.policies, 'sandbox')) {
    add(
      ['policies', 'sandbox'],
      'policies.sandbox was removed: delete it, because every run now needs the full sandbox unless sandbox.enabled is false',
    );
  }
  if (value.sandbox !== undefined && !isRecord(value.sandbox)) {
    add(
      ['sandbox'],
      'sandbox must be a mapping; to run without it, write sandbox: { enabled: false }',
    );
  }
  reportUnknownKeys(value, [], Object.keys(SkeinFile.properties));
  for (const key of ['limits', 'policies', 'regenerate', 'sandbox', 'watch'] as const) {
    reportUnknownKeys(value[key], [key], Object.keys(SkeinFile.properties[key].properties));
  }

  if (Array.isArray(value.allow)) {
    for (const [i, kind] of value.allow.entries()) {
      if (!REVIEW_KINDS.some((known) => known === kind)) {
        add(
          ['allow', String(i)],
          `${JSON.stringify(kind)} is not a kind of change${hint(String(kind), REVIEW_KINDS)} (known: ${REVIEW_KINDS.join(', ')})`,
        );
      }
    }
  }
  if (Array.isArray(value.services)) {
    const names = Object.keys(KNOWN_SERVICES);
    for (const [i, entry] of value.services.entries()) {
      if (
        isRecord(entry) &&
        entry.command === undefined &&
        !names.some((name) => name === entry.name)
      ) {
        add(
          ['services', String(i)],
          `a service needs a command, unless its name is one of ${names.join(', ')}`,
        );
      }
    }
  }
  if (Array.isArray(value.hold)) {
    for (const [i, kind] of value.hold.entries()) {
      if (!FLAG_KINDS.some((known) => known === kind)) {
        add(
          ['hold', String(i)],
          `${JSON.stringify(kind)} is not a flag (known: ${FLAG_KINDS.join(', ')})`,
        );
      }
    }
  }

  if (
    isRecord(value.watch) &&
    ![undefined, true, false, 'approved'].some((one) => one === (value.watch as typeof value).merge)
  ) {
    add(['watch', 'merge'], 'watch.merge must be true, false or approved');
  }
  if (![undefined, false, ...EVIDENCE_DEPTHS].some((one) => one === value.evidence)) {
    add(['evidence'], `evidence must be one of ${EVIDENCE_DEPTHS.join(', ')}`);
  }
  if (![undefined, ...REQUIRED_LABELS].some((one) => one === value.require)) {
    add(['require'], `require must be one of ${REQUIRED_LABELS.join(', ')}`);
  }
  if (
    value.reproduce === '' ||
    !['undefined', 'boolean', 'string'].includes(typeof value.reproduce)
  ) {
    add(['reproduce'], 'reproduce must be true, false or an agent, such as codex');
  }
  if (value.regenerate !== undefined && !isRecord(value.regenerate)) {
    add(['regenerate'], 'regenerate must be a mapping with the keys command and paths');
  }

  if (isRecord(value.limits)) {
    reportUnknownKeys(value.limits.run, ['limits', 'run'], Object.keys(RunAmounts.properties));
    reportUnknownKeys(value.limits.each, ['limits', 'each'], Object.keys(EachAmounts.properties));
  }

  if (isRecord(value.agents)) {
    for (const [name, agent] of Object.entries(value.agents)) {
      const path = ['agents', name];
      if (!new RegExp(AGENT_NAME).test(name)) {
        add(
          path,
          `"${name}" is not a valid agent name: use up to 64 letters, digits, - and _, starting with a letter`,
        );
      }
      const kinds = isRecord(agent) ? KINDS.filter((kind) => Object.hasOwn(agent, kind)) : [];
      if (kinds.length !== 1) {
        add(path, `agent ${name} needs exactly one of preset:, command: and model:`);
        continue;
      }

      const schema = AGENTS[kinds[0]!];
      reportUnknownKeys(agent, path, Object.keys(schema.properties));
      if (isRecord(agent)) {
        reportUnknownKeys(agent.limits, [...path, 'limits'], Object.keys(AgentAmounts.properties));
      }
      if (isRecord(agent) && kinds[0] !== 'command') {
        reportUnknownKeys(agent.price, [...path, 'price'], Object.keys(TokenPrice.properties));
      }
      if (isRecord(agent) && kinds[0] === 'model') {
        reportUnknownKeys(
          agent.context,
          [...path, 'context'],
          Object.keys(AGENTS.model.properties.context.properties),
        );
      }

      // Validate against the schema of this kind of agent. Validating against the union of all
      // kinds would only report that the agent matches none.
      for (const error of validatorLibrary().Errors(schema, agent)[1]) {
        addSchemaError(path, schema, error);
      }
    }
  }

  if (Array.isArray(value.checks)) {
    for (const [i, check] of value.checks.entries()) {
      reportUnknownKeys(check, ['checks', String(i)], Object.keys(CheckEntry.properties));
      // A check is a string or a mapping. Validate a mapping against `CheckEntry`, because the
      // union would report that it must be a string.
      if (isRecord(check)) {
        for (const error of validatorLibrary().Errors(CheckEntry, check)[1]) {
          addSchemaError(['checks', String(i)], CheckEntry, error);
        }
      }
    }
  }

  findJobProblems(value, add);
  for (const [name, job] of Object.entries(isRecord(value.jobs) ? value.jobs : {})) {
    const path = ['jobs', name];
    if (!isRecord(job)) continue;
    const entries = (key: string, schema: TObject) =>
      (Array.isArray(job[key]) ? job[key] : []).map(
        (entry: unknown, at) => [entry, [...path, key, String(at)], schema] as const,
      );
    for (const [entry, place, schema] of [
      ...entries('services', JobServiceEntry),
      ...entries('steps', StepEntry),
      [job, path, JobEntry] as const,
    ]) {
      if (!isRecord(entry)) continue;
      reportUnknownKeys(entry, [...place], Object.keys(schema.properties));
      // A union would add that an entry with a problem is not a string either.
      const hasFinding = ({ instancePath }: SchemaError): boolean => {
        const start = `${place.join('/')}${instancePath.split('/').slice(0, 3).join('/')}/`;
        return [...found.keys()].some((key) => `${key}/`.startsWith(start));
      };
      for (const error of validatorLibrary().Errors(schema, entry)[1]) {
        if (!hasFinding(error)) addSchemaError(place, schema, error);
      }
    }
  }

  if (isRecord(value.preview)) {
    reportUnknownKeys(value.preview, ['preview'], Object.keys(PreviewEntry.properties));
    for (const [index, each] of (Array.isArray(value.preview.processes)
      ? value.preview.processes
      : []
    ).entries()) {
      reportUnknownKeys(
        each,
        ['preview', 'processes', String(index)],
        Object.keys(PreviewProcessKeys),
      );
    }
    for (const error of validatorLibrary().Errors(PreviewEntry, value.preview)[1]) {
      addSchemaError(['preview'], PreviewEntry, error);
    }
  }

  // Finally validate the whole file. Skip agents that already have a problem, because the union
  // schema would add errors that explain why the agent is not one of the other two kinds.
  const reportedAgents = [...found.values()].flatMap(({ path: [key, name] }) =>
    key === 'agents' ? [`/agents/${name}/`] : [],
  );
  for (const error of validatorLibrary().Errors(SkeinFile, value)[1]) {
    const isReported =
      error.instancePath.startsWith('/jobs/') ||
      reportedAgents.some((start) => error.instancePath.startsWith(start));
    if (!isReported) addSchemaError([], SkeinFile, error);
  }

  return [...found.values()].slice(0, 20);
}

type SchemaError = Readonly<Record<'keyword' | 'schemaPath' | 'instancePath' | 'message', string>>;

/**
 * Describes a schema error. For a choice of constants it lists them, which the validator's message
 * does not.
 */
function describeSchemaError(
  schema: object,
  { keyword, schemaPath, message }: SchemaError,
): string {
  const schemaAt = (steps: readonly string[]): unknown =>
    steps.reduce<unknown>(
      (node, step) => (node as Record<string, unknown> | undefined)?.[step],
      schema,
    );
  const steps = schemaPath.split('/').slice(1);
  const allowed = schemaAt([...steps, 'enum']);
  if (Array.isArray(allowed)) return `must be one of ${allowed.join(', ')}`;
  if (keyword !== 'const' && keyword !== 'type') return message;
  const choices = schemaAt(steps.slice(0, -1));
  if (!Array.isArray(choices)) return message;
  const values = choices.map((choice: { readonly const?: string }) => choice.const);
  return values.includes(undefined) ? message : `must be one of ${values.join(', ')}`;
}
