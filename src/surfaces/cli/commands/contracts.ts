/**
 * `skein contracts`: lists and shows message contracts, checks whether a change is compatible, and
 * prints AsyncAPI documents. It reads only the built-in catalogue and the files that it is given,
 * so it needs no repository. `check` exits with 1 if the change needs a new version, or if that
 * cannot be decided.
 *
 * A contract's `terms` are its settings apart from the schema, such as durability and time to live.
 */
import { readFile } from 'node:fs/promises';
import { resolve } from 'node:path';
import { plural } from '../../../core/kernel/plural.ts';
import { decodeText } from '../../../core/kernel/decode-text.ts';
import type { Outcome, Problem } from '../../../platform/index.ts';
import { system } from '../../../core/contracts/index.ts';
import {
  type CompatibilityAnswer,
  buildAsyncApi,
  compareVersions,
  type Contract,
  type ContractRegistry,
  type ContractTerms,
  type Evolution,
  type Compatibility,
} from '../../../core/protocol/index.ts';
import { builtInContracts } from '../../../operations/catalogue.ts';
import { ProblemError, unwrap } from '../../../platform/problem.ts';
import { type Parsed, usage } from '../../shared/flags.ts';
import { hint } from '../../shared/nearest.ts';
import type { ExitCode, Reply, Surface } from '../../shared/surface.ts';
import { type Cell, clean, type Style, symbol, table, wrap } from '../../shared/terminal.ts';

const ACTIONS = ['list', 'show', 'check', 'asyncapi'];
const FILE_BYTES_MAX = 1_048_576; // the maximum message size, far above any real contract

export async function contractsCommand(flags: Parsed, surface: Surface): Promise<ExitCode | Reply> {
  const [action = 'list', first, second] = flags.words;
  const registry = builtInContracts();
  const problem = argumentProblem(
    action,
    [first, second].filter((word) => word !== undefined).length,
  );
  if (problem !== null) throw new ProblemError(problem);
  if (action === 'list') {
    const contracts = registry.list().map((contract) => describeContract(contract, registry));
    return {
      document: { schema: 'skein.contracts.v1', contracts },
      text: (style) => listText(contracts, style),
    };
  }
  if (action === 'asyncapi' && first !== undefined) {
    const loaded = unwrap(await (await import('../fleet/load.ts')).loadFleet(first, surface.cwd));
    const { describeFleetApi } = await import('../../../features/fleet/catalog/asyncapi.ts');
    surface.stdout.write(`${JSON.stringify(describeFleetApi(loaded), null, 2)}\n`);
    return 0;
  }
  if (action === 'asyncapi') {
    const document = buildAsyncApi(registry, {
      title: 'Skein',
      version: surface.versions.skein,
      aliases: system.contractAliases,
    });
    surface.stdout.write(`${JSON.stringify(document, null, 2)}\n`);
    return 0;
  }
  if (action === 'show') {
    const contract = unwrap(findContract(registry, first!));
    const document = {
      schema: 'skein.contract.v1',
      ...describeContract(contract, registry),
      jsonSchema: contract.schema,
    };
    return { document, text: (style) => showText(document, style) };
  }
  const before = unwrap(await loadComparedSchema(registry, first!, surface));
  const after = unwrap(await loadComparedSchema(registry, second!, surface));
  // Loading the platform also installs the schema validator.
  await import('../../../platform/index.ts');
  const evolution = compareVersions(before, after);
  const document = {
    schema: 'skein.evolution.v1',
    before: before.name,
    after: after.name,
    ...evolution,
  };
  return {
    document,
    text: (style) => checkText(document, style),
    exit: evolution.bump === 'major' ? 1 : 0,
  };
}

function argumentProblem(action: string, words: number): Problem | null {
  const wanted: Readonly<Record<string, number>> = { list: 0, asyncapi: 0, show: 1, check: 2 };
  const count = wanted[action];
  if (count === undefined) {
    return usage(
      `unknown action "${action}" for skein contracts${hint(action, ACTIONS)}`,
      `skein contracts [${ACTIONS.join(' | ')}]`,
    ).problem;
  }
  if (words === count || (action === 'asyncapi' && words === 1)) return null;
  if (action === 'asyncapi') {
    return usage(
      'skein contracts asyncapi takes at most one file',
      'skein contracts asyncapi fleet.ts',
    ).problem;
  }
  const form = { show: 'show <name>', check: 'check <old> <new>' }[action] ?? action;
  return usage(
    `skein contracts ${action} takes ${plural(count, 'argument')}, got ${words}`,
    `skein contracts ${form}`,
  ).problem;
}

interface Description extends ContractTerms {
  readonly number: number;
  readonly type: string;
  readonly hash: string;
  readonly aliases: readonly string[];
}

function describeContract(contract: Contract, registry: ContractRegistry): Description {
  const {
    type,
    hash,
    minor,
    durability,
    journal,
    signing,
    risk,
    orderingKey,
    idempotency,
    ttlMin,
    ttlMax,
    p50,
    p95,
  } = contract;
  return {
    number: registry.numberOf(type)!,
    type,
    minor,
    hash,
    aliases: system.contractAliases(type),
    durability,
    journal,
    signing,
    risk,
    orderingKey,
    idempotency,
    ttlMin,
    ttlMax,
    p50,
    p95,
  };
}

/**
 * Finds a contract by its type or an alias. A name without a version selects the newest version.
 */
function findContract(registry: ContractRegistry, word: string): Outcome<Contract> {
  const exact = registry.get(word) ?? registry.get(system.resolveAlias(word)?.type ?? '');
  const versions = registry.list().filter(({ type, version }) => type === `${word}.v${version}`);
  const found = exact ?? versions.toSorted((a, b) => b.version - a.version)[0];
  if (found !== undefined) return { ok: true, value: found };
  const near = hint(
    word,
    registry.list().map(({ type }) => type),
  );
  return {
    ok: false,
    problem: usage(`unknown contract "${word}"${near}`, 'skein contracts list').problem,
  };
}

interface ComparedSchema {
  readonly name: string;
  readonly schema: unknown;
  readonly terms?: Partial<ContractTerms>;
}

/**
 * Loads one side of a comparison: a built-in contract, a JSON Schema file, or the output of
 * `skein contracts show --json`.
 */
async function loadComparedSchema(
  registry: ContractRegistry,
  word: string,
  surface: Surface,
): Promise<Outcome<ComparedSchema>> {
  const known = findContract(registry, word);
  if (known.ok) {
    return {
      ok: true,
      value: { name: known.value.type, schema: known.value.schema, terms: known.value },
    };
  }
  const missing = (what: string): Outcome<ComparedSchema> => {
    const next = 'pass a contract name (see skein contracts list) or a JSON Schema file';
    return { ok: false, problem: { kind: 'missing', what, details: [], next } };
  };
  // A word that does not look like a path is reported as an unknown contract.
  if (!/[./\\]json$|[/\\]/.test(word)) return known;
  let read: unknown;
  try {
    const bytes = await readFile(resolve(surface.cwd, word));
    if (bytes.length > FILE_BYTES_MAX) return missing(`${word} is larger than 1 MiB`);
    read = JSON.parse(decodeText(bytes, word));
  } catch (error) {
    return missing(`cannot read ${word}: ${(error as Error).message}`);
  }
  const document = read as { schema?: unknown; jsonSchema?: unknown; asyncapi?: unknown } | null;
  if (document?.schema === 'skein.contract.v1' && document.jsonSchema !== undefined) {
    return {
      ok: true,
      value: { name: word, schema: document.jsonSchema, terms: document as Partial<ContractTerms> },
    };
  }
  // Rejects Skein's other JSON documents and AsyncAPI files. Read as JSON Schemas, they would allow
  // every value, so any two would seem compatible.
  if (document === null || document.schema !== undefined || document.asyncapi !== undefined) {
    return missing(`${word} is neither a contract nor a JSON Schema`);
  }
  return { ok: true, value: { name: word, schema: read } };
}

function listText(contracts: readonly Description[], style: Style): string[] {
  const rows = contracts.map((each): Cell[] => [
    { text: String(each.number), tone: 'dim' },
    { text: each.type },
    { text: each.durability === 'ephemeral' ? 'ephemeral' : '', tone: 'dim' },
    { text: each.risk === 'gated' ? 'gated' : '' },
    { text: each.hash.slice(0, 12), tone: 'dim' },
  ]);
  return [
    ...table(style, rows, [1]),
    '',
    style.paint('dim', `  ${plural(contracts.length, 'contract')}`),
  ];
}

function showText(
  document: Description & { readonly jsonSchema: unknown },
  style: Style,
): string[] {
  const {
    type,
    jsonSchema,
    schema: _,
    aliases,
    ...terms
  } = document as typeof document & { schema: string };
  const rows = Object.entries(terms).map(([term, value]): Cell[] => [
    { text: term, tone: 'dim' },
    { text: value === null ? 'none' : String(value) },
  ]);
  if (aliases.length > 0) {
    rows.push([{ text: 'aliases', tone: 'dim' }, { text: aliases.join(', ') }]);
  }
  return [
    style.paint('strong', type),
    '',
    ...table(style, rows, [1]),
    '',
    JSON.stringify(jsonSchema, null, 2),
  ];
}

type Checked = Evolution & { readonly before: string; readonly after: string };

/**
 * Renders a comparison. `bump` is the version change that it needs, and `terms` lists the settings
 * that differ. Compatibility is shown twice: `live` for running hosts, which ignore unknown fields,
 * and `strict` for validators that do not.
 */
function checkText({ before, after, live, strict, bump, terms }: Checked, style: Style): string[] {
  const needs = {
    none: 'nothing changed',
    patch: 'patch: both accept the same messages; raise minor if the hash changed',
    minor: 'minor: old and new are compatible; raise minor',
    major: 'major: breaking change; give the contract a new version',
  }[bump];
  const lines = [style.paint('strong', `${clean(before)} -> ${clean(after)}`), ''];
  lines.push(`  ${style.paint(bump === 'major' ? 'alarm' : 'plain', needs)}`, '');
  lines.push(
    ...compatibilityLines('between hosts (readers ignore unknown fields)', live, style),
    '',
  );
  lines.push(
    ...compatibilityLines('strict validation (unknown fields are not ignored)', strict, style),
  );
  if (terms.length > 0) lines.push('', ...terms.map(({ why }) => `  ${why}`));
  return lines;
}

function compatibilityLines(
  title: string,
  { backward, forward }: Compatibility,
  style: Style,
): string[] {
  return [
    style.paint('dim', `  ${title}`),
    ...directionLines('backward: new readers, old messages', backward, style),
    ...directionLines('forward: old readers, new messages', forward, style),
  ];
}

function directionLines(title: string, answer: CompatibilityAnswer, style: Style): string[] {
  // `symbol` names its glyphs after the task states of a run. Here they only mean passed, failed
  // and undecided.
  if (answer.answer === 'yes') return [`  ${symbol(style, 'success')} ${title}`];
  const mark = style.paint(
    'alarm',
    symbol(style, answer.answer === 'no' ? 'refused' : 'unavailable'),
  );
  const why = `${answer.path} ${answer.rule}`;
  const lines = [
    `  ${mark} ${title}`,
    ...wrap(
      style,
      clean(answer.answer === 'no' ? why : `undecided, so treated as breaking: ${why}`),
      6,
    ),
  ];
  if (answer.answer === 'no' && answer.counterExample !== null) {
    lines.push(`      ${clean(JSON.stringify(answer.counterExample))}`);
  }
  return lines;
}
