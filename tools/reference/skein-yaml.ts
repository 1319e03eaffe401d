/** `docs/reference/skein-yaml.md`, from the file's schema. */
import { AGENTS, SkeinFile } from '../../src/features/runs/config/index.ts';
import { code, definition, fenced, list, page } from './markdown.ts';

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

/** The introduction says this once for all keys. */
const PRECEDENCE = / `--[\w-]+` takes precedence\./;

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
      'A list or mapping is empty unless it has a default. For validation and completion in an editor, use the [JSON Schema](../../schema/skein-yaml.v1.json).',
      '## Example',
      fenced('yaml title="skein.yaml"', EXAMPLE),
      '## Top-level keys',
      list(lines(file, '', false)),
      '## checks',
      'Each entry is a command, or a mapping with these keys. See [Checks](../guides/checks.md).',
      list(lines(checks!.items!.anyOf![1]!)),
      '## jobs',
      'Each entry is `false`, or a mapping with these keys. See [Jobs](checks.md#jobs).',
      list(lines(job)),
      'A step is a script, or a mapping with these keys:',
      list(lines(job.properties!.steps!.items!.anyOf![1]!)),
      "A job's service is a name, or a mapping with these keys:",
      list(lines(job.properties!.services!.items!.anyOf![1]!)),
      '## services',
      'Each entry is the name of a known server, or a mapping with these keys. See [Private services](applications.md#private-services).',
      list(lines(services!.items!.anyOf![1]!)),
      '## preview',
      'A command, or a mapping with these keys. See [Previews](applications.md#previews).',
      list([
        ...lines(preview!.anyOf![1]!),
        ...lines(preview!.anyOf![1]!.properties!.processes!.items!, 'processes.'),
      ]),
      '## regenerate',
      list(lines(regenerate!)),
      '## sandbox',
      'See [Sandbox](../guides/sandbox.md#give-your-tests-what-they-need).',
      list(lines(sandbox!)),
      '## watch',
      'See [`skein watch`](../guides/watch.md).',
      list(lines(watch!)),
      '## agents',
      'A name has up to 64 letters, digits, `-` and `_`, and starts with a letter. Each agent has exactly one of the keys `preset`, `command` and `model`. See [Agents](../guides/agents.md).',
      ...agentSections(),
      '## prices',
      "Each key is a part of a model's name, and its value is a mapping with these keys.",
      list(lines(Object.values(prices!.patternProperties!)[0]!)),
      '## limits',
      'An amount is a number with an optional suffix `k`, `M` or `G` (powers of 1000). See [Limits](sandbox.md#limits).',
      list(lines(limits!)),
      '## policies',
      list(lines(policies!)),
    ],
  );
}

function agentSections(): string[] {
  const kinds = Object.entries(AGENTS as unknown as Record<string, Schema>).map(
    ([kind, schema]) => ({
      kind,
      lines: lines(schema),
    }),
  );
  const first = kinds[0]!;
  const isShared = (line: string): boolean => kinds.every((kind) => kind.lines.includes(line));
  return [
    '### Every agent',
    list(first.lines.filter(isShared)),
    ...kinds.flatMap((kind) => {
      const specific = kind.lines.filter((line) => !isShared(line));
      const repeated = kind === first ? [] : specific.filter((line) => first.lines.includes(line));
      const keys = repeated.map((line) => line.split(' ')[0]).join(', ');
      return [
        `### With ${code(kind.kind)}`,
        list([
          ...specific.filter((line) => !repeated.includes(line)),
          ...(repeated.length === 0 ? [] : [definition(keys, `As with ${code(first.kind)}`)]),
        ]),
      ];
    }),
  ];
}

function lines({ properties = {}, required = [] }: Schema, prefix = '', recurse = true): string[] {
  return Object.entries(properties).flatMap(([key, schema]) => {
    if (schema.description === undefined) {
      throw new Error(`the skein.yaml key ${prefix}${key} has no description`);
    }
    const [text, stated] = schema.description.split(' Default: ');
    const isRequired = required.includes(key);
    const startsEmpty = schema.type === 'array' || schema.type === 'object';
    if (stated === undefined && !isRequired && !startsEmpty) {
      throw new Error(
        `the description of the skein.yaml key ${prefix}${key} has no "Default: ..."`,
      );
    }
    const type = isRequired ? `${typeOf(schema)}, required` : typeOf(schema);
    const byDefault = isRequired ? undefined : stated;
    const nested = recurse
      ? (schema.anyOf ?? [schema]).flatMap((variant) => lines(variant, `${prefix}${key}.`))
      : [];
    return [
      definition(`${code(prefix + key)} (${type})`, text!.replace(PRECEDENCE, ''), byDefault),
      ...nested,
    ];
  });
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
