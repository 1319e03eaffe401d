/** `docs/reference/skein-yaml.md`, from the file's schema. */
import { AGENTS, SkeinFile } from '../../src/features/runs/config/index.ts';
import { code, fenced, page, table } from './markdown.ts';

/** The part of JSON Schema that `skein.yaml` uses. */
interface Schema {
  readonly type?: string;
  readonly description?: string;
  readonly const?: string;
  readonly enum?: readonly string[];
  readonly anyOf?: readonly Schema[];
  readonly items?: Schema;
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly patternProperties?: Readonly<Record<string, Schema>>;
  readonly required?: readonly string[];
  readonly minimum?: number;
  readonly maximum?: number;
}

const EXAMPLE = `checks:
  - npm test
  - name: api
    command: ./gradlew test
    directory: services/api
    kind: tests
    minutes: 20
    junit: build/reports/*.xml
jobs:
  e2e: false
setup: npm ci
services: [postgres]
preview: npm run dev
directory: apps/shop
allow: [lock-file]
hold: [new-dependency]
quarantine: 3
evidence: full
reproduce: true
reviewer: true
candidates: 2
require: verified
regenerate:
  command: npm run generate
  paths: [docs/api.md]
routing: adaptive
commit-message: 'fix({id}): {title}'
questions: true
waitForUsageLimit: true
scopes: [client/acme]

forge: github
watch:
  people: [octocat]
  label: skein
  merge: approved

sandbox:
  read: ['~/.aws']
  files: [.env.test]
  services: [5432]

agents:
  fast:
    preset: claude
    args: [--model, haiku]
    minutes: 15
    limits: { agents: 2, cost: 3 }
  script:
    command: ./fix.sh {task}
    price: 0
    pass-env: [DATABASE_URL]
  local:
    model: openai-compatible/qwen3
    baseUrl: http://127.0.0.1:9931/v1
    apiKeyEnv: LOCAL_MODEL_KEY
    price: { input: 0.25, output: 2 }
    steps: 40

prices:
  opus-5-6: { input: 3.2, output: 16 }

limits:
  minutes: 30
  agents: 4
  checks: 2
  attempts: 3
  cost: 10
  cost-day: 50
  run: { tokens: 100M, memory: 16G }
  each: { cost: 2, memory: 4G }

policies:
  fail-on: open
`;

const HEAD = ['Key', 'Type', 'Description', 'Default'];

export function skeinYamlPage(): string {
  const file = SkeinFile as unknown as Schema;
  const { checks, services, preview, regenerate, sandbox, watch, prices, limits, policies } =
    file.properties!;
  const job = (file.properties!.jobs as { additionalProperties?: typeof file })
    .additionalProperties!.anyOf![1]!;
  return page(
    'skein.yaml',
    'src/features/runs/config/skein-file.ts and tools/reference/skein-yaml.ts',
    [
      'An optional file at the root of the repository. [`skein init`](cli.md#skein-init) writes one with the jobs of your CI and tries them, and `skein plan` shows the effective settings. [Flags](cli.md) take precedence over [environment variables](environment.md), which take precedence over this file. An unknown key or an invalid value is an error that names its line.',
      'For validation and completion in an editor, use the [JSON Schema](../../schema/skein-yaml.v1.json).',
      '## Example',
      fenced('yaml title="skein.yaml"', EXAMPLE),
      '## Top-level keys',
      table(HEAD, rows(file, '', false)),
      '## checks',
      'Each entry is a command, or a mapping with these keys. See [Checks](../guides/checks.md).',
      table(HEAD, rows(checks!.items!.anyOf![1]!)),
      '## jobs',
      'Each entry is `false`, or a mapping with these keys. See [Jobs](jobs.md).',
      table(HEAD, rows(job)),
      'A step is a script, or a mapping with these keys:',
      table(HEAD, rows(job.properties!.steps!.items!.anyOf![1]!)),
      "A job's service is a name, or a mapping with these keys:",
      table(HEAD, rows(job.properties!.services!.items!.anyOf![1]!)),
      '## services',
      'Each entry is the name of a known server, or a mapping with these keys. See [Private services](services.md).',
      table(HEAD, rows(services!.items!.anyOf![1]!)),
      '## preview',
      'A command, or a mapping with these keys. See [Previews](preview.md).',
      table(HEAD, [
        ...rows(preview!.anyOf![1]!),
        ...rows(preview!.anyOf![1]!.properties!.processes!.items!, 'processes.'),
      ]),
      '## regenerate',
      table(HEAD, rows(regenerate!)),
      '## sandbox',
      'See [Sandbox](../guides/sandbox.md#give-your-tests-what-they-need).',
      table(HEAD, rows(sandbox!)),
      '## watch',
      'See [`skein watch`](../guides/watch.md).',
      table(HEAD, rows(watch!)),
      '## agents',
      'A name has up to 64 letters, digits, `-` and `_`, and starts with a letter. Each agent has exactly one of the keys `preset`, `command` and `model`. See [Agents](../guides/agents.md).',
      ...agentTables(),
      '## prices',
      "Each key is a part of a model's name, and its value is a mapping with these keys.",
      table(HEAD, rows(Object.values(prices!.patternProperties!)[0]!)),
      '## limits',
      'An amount is a number with an optional suffix `k`, `M` or `G` (powers of 1000). See [Limits](sandbox.md#limits).',
      table(HEAD, rows(limits!)),
      '## policies',
      table(HEAD, rows(policies!)),
    ],
  );
}

function agentTables(): string[] {
  const kinds = Object.entries(AGENTS as unknown as Record<string, Schema>).map(
    ([kind, schema]) => ({
      kind,
      rows: rows(schema),
    }),
  );
  const isShared = (row: readonly string[]): boolean =>
    kinds.every((kind) => kind.rows.some((other) => other.join() === row.join()));
  return [
    '### Every agent',
    table(HEAD, kinds[0]!.rows.filter(isShared)),
    ...kinds.flatMap((kind) => [
      `### With ${code(kind.kind)}`,
      table(
        HEAD,
        kind.rows.filter((row) => !isShared(row)),
      ),
    ]),
  ];
}

function rows({ properties = {}, required = [] }: Schema, prefix = '', recurse = true): string[][] {
  return Object.entries(properties).flatMap(([key, schema]) => {
    if (schema.description === undefined) {
      throw new Error(`the skein.yaml key ${prefix}${key} has no description`);
    }
    const [text, stated] = schema.description.split(' Default: ');
    const byDefault = required.includes(key)
      ? 'required'
      : (stated?.replace(/\.$/, '') ?? emptyDefault(schema, prefix + key));
    const nested = recurse
      ? (schema.anyOf ?? [schema]).flatMap((variant) => rows(variant, `${prefix}${key}.`))
      : [];
    return [[code(prefix + key), typeOf(schema), text!, byDefault], ...nested];
  });
}

function emptyDefault({ type }: Schema, key: string): string {
  if (type === 'array') return code('[]');
  if (type === 'object') return code('{}');
  throw new Error(`the description of the skein.yaml key ${key} does not end in "Default: ..."`);
}

function typeOf(schema: Schema): string {
  const variants = schema.anyOf?.map(typeOf).join(' or ');
  if (variants !== undefined) return variants === 'number or string' ? 'amount' : variants;
  if (schema.const !== undefined) return code(schema.const);
  if (schema.enum !== undefined) return schema.enum.map(code).join(', ');
  if (schema.items !== undefined) return `list of ${typeOf(schema.items)}`;
  if (schema.type === 'integer') return `integer (${schema.minimum} to ${schema.maximum})`;
  return schema.type === 'object' ? 'mapping' : schema.type!;
}
