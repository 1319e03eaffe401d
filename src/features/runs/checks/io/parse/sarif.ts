/**
 * Reads the results of a SARIF 2.1.0 log (OASIS Standard, 2020), the report format of static
 * analysis tools. Section numbers refer to that standard. A "run" here is one execution of a
 * scanner.
 */
import { posix } from 'node:path';
import { isRecord } from '../../../../../core/kernel/copy.ts';

export type SarifLevel = 'none' | 'note' | 'warning' | 'error';

export interface SarifResult {
  /** An absolute path or a non-file URI, or '' if the result has no location. */
  readonly path: string;
  /** 1-based, or 0 if unknown. */
  readonly line: number;
  readonly level: SarifLevel;
  readonly rule: string;
  readonly message: string;
  readonly suppressed: boolean;
}

export const SARIF_LEVELS: readonly SarifLevel[] = ['none', 'note', 'warning', 'error'];

/** A JSON object whose fields have not been validated. */
type Table = Readonly<Record<string, unknown>>;

/** URI bases can refer to each other. A longer chain is treated as a cycle. */
const BASES_MAX = 32;
const ABSOLUTE_URI = /^(?:\/|[a-z][a-z\d+.-]*:\/)/i;

/**
 * Returns the results of all runs in the log. Relative locations are resolved against `directory`,
 * unless the log defines their base. Throws if the log is malformed or reports an incomplete
 * analysis.
 */
export function readSarif(text: string, directory: string): SarifResult[] {
  const log: unknown = JSON.parse(text);
  if (!isRecord(log)) throw new Error('it is not a JSON object');
  if (log.version !== '2.1.0') {
    throw new Error(`its version is ${JSON.stringify(log.version) ?? 'missing'}, not "2.1.0"`);
  }
  if (!Array.isArray(log.runs) || log.runs.length === 0) throw new Error('it has no runs');
  return log.runs.flatMap((run: unknown) => readRun(table(run), directory));
}

function readRun(run: Table, directory: string): SarifResult[] {
  const tool = string(table(table(run.tool).driver).name) ?? 'the scanner';
  for (const invocation of tables(run.invocations)) throwIfFailed(invocation, tool);

  // Section 3.14.23: an absent `results`, as opposed to an empty list, means that the analysis did
  // not start.
  if (!Array.isArray(run.results)) throw new Error(`the run of ${tool} has no list of results`);
  if (tables(table(run.externalPropertyFileReferences).results).length > 0) {
    throw new Error(`the run of ${tool} keeps results in external files, which are not supported`);
  }

  const rules = new Rules(run);
  return run.results.flatMap((result: unknown, at): SarifResult[] => {
    if (!isRecord(result)) throw new Error(`result ${at} of ${tool} is not an object`);
    // `absent` marks a result of an earlier scan that no longer occurs.
    if (result.baselineState === 'absent') return [];

    const { id, rule, component } = rules.find(result);
    const isFailure = (result.kind ?? 'fail') === 'fail';
    const level = result.level ?? (isFailure ? defaultLevel(run, result, id, rule) : 'none');
    const known = SARIF_LEVELS.find((name) => name === level);
    if (known === undefined) {
      throw new Error(`result ${at} of ${tool} has the unknown level ${JSON.stringify(level)}`);
    }
    if (result.kind === 'pass' || result.kind === 'notApplicable') return [];

    const location = table(tables(result.locations)[0]?.physicalLocation);
    const { startLine } = table(location.region);
    const hasLine =
      typeof startLine === 'number' && Number.isSafeInteger(startLine) && startLine > 0;
    const artifact = table(location.artifactLocation ?? result.analysisTarget);
    return [
      {
        path: resolveLocation(artifact, run, directory),
        line: hasLine ? startLine : 0,
        level: known,
        rule: id,
        message: formatMessage(table(result.message), rule, component),
        suppressed: isSuppressed(result),
      },
    ];
  });
}

/** Sections 3.20.21 and 3.20.22: a notification with level `error` means that the run failed. */
function throwIfFailed(invocation: Table, tool: string): void {
  const notifications = [
    ...tables(invocation.toolExecutionNotifications),
    ...tables(invocation.toolConfigurationNotifications),
  ];
  const error = notifications.find(({ level }) => level === 'error');
  if (error === undefined && invocation.executionSuccessful !== false) return;

  const notification = error ?? notifications[0];
  const why = string(table(notification?.message).text) ?? string(invocation.exitCodeDescription);
  const detail = why === undefined ? '' : `: ${why}`;
  throw new Error(`${tool} reports that it failed${detail}`);
}

/**
 * Looks up the rule of a result (section 3.52). A result names its rule by index or id. The rule is
 * defined in a tool component, which is either the scanner itself (the "driver") or one of its
 * extensions.
 */
class Rules {
  readonly #driver: Table;
  readonly #extensions: readonly Table[];
  readonly #byId = new Map<unknown, readonly [rule: Table, component: Table]>();

  constructor(run: Table) {
    this.#driver = table(table(run.tool).driver);
    this.#extensions = tables(table(run.tool).extensions);
    for (const component of [...this.#extensions, this.#driver]) {
      for (const rule of tables(component.rules)) this.#byId.set(rule.id, [rule, component]);
    }
  }

  find(result: Table): { readonly id: string; readonly rule: Table; readonly component: Table } {
    const reference = table(result.rule);
    const id = string(result.ruleId) ?? string(reference.id);
    const { index, guid } = table(reference.toolComponent);
    const named =
      element(this.#extensions, index) ??
      this.#extensions.find((extension) => guid !== undefined && extension.guid === guid);

    const owner = named ?? this.#driver;
    const indexed = element(owner.rules, result.ruleIndex ?? reference.index);
    if (indexed !== undefined) {
      return { id: id ?? string(indexed.id) ?? '', rule: indexed, component: owner };
    }

    // Section 3.27.5: a result's id may have one more path component than its rule's id.
    const parentId = id?.replace(/\/[^/]*$/, '');
    const found = this.#byId.get(id ?? '') ?? this.#byId.get(parentId ?? '');
    const [rule, component] = found ?? [{}, this.#driver];
    return { id: id ?? string(rule.id) ?? '', rule, component };
  }
}

/** Returns the level of a result that does not specify one (section 3.27.10). */
function defaultLevel(run: Table, result: Table, id: string, rule: Table): unknown {
  const invocations = tables(run.invocations);
  const defaultIndex = invocations.length === 1 ? 0 : -1;
  const invocation = element(invocations, table(result.provenance).invocationIndex ?? defaultIndex);
  const override = tables(invocation?.ruleConfigurationOverrides).find(({ descriptor }) => {
    const { id: named, index } = table(descriptor);
    if (named !== undefined) return named === (rule.id ?? id);
    return element(table(table(run.tool).driver).rules, index) === rule;
  });
  return (
    table(override?.configuration).level ?? table(rule.defaultConfiguration).level ?? 'warning'
  );
}

/** Section 3.35: a suppression that is under review or was rejected does not hide the result. */
function isSuppressed({ suppressions }: Table): boolean {
  const all = tables(suppressions);
  return (
    all.length > 0 &&
    all.every(({ status, state }) => (status ?? state ?? 'accepted') === 'accepted')
  );
}

/** Looks up a message's text and fills in its arguments (section 3.11.7). */
function formatMessage(message: Table, rule: Table, component: Table): string {
  const id = string(message.id) ?? '';
  const stored = table(table(rule.messageStrings)[id] ?? table(component.globalMessageStrings)[id]);
  const text =
    string(message.text) ??
    string(stored.text) ??
    string(message.markdown) ??
    string(table(rule.shortDescription).text);

  const values = message.arguments;
  if (text === undefined || !Array.isArray(values)) return text ?? id;
  return text.replaceAll(/\{\{|\}\}|\{(\d+)\}/g, (whole, at?: string) =>
    at === undefined ? whole.charAt(0) : (string(values[Number(at)]) ?? whole),
  );
}

/**
 * Resolves an artifact location (section 3.4). A base that the log does not define, such as
 * `%SRCROOT%`, is taken to be `directory`.
 */
function resolveLocation(artifact: Table, run: Table, directory: string): string {
  let location = artifact;
  if (artifact.uri === undefined) {
    location = table(element(run.artifacts, artifact.index)?.location);
  }
  let uri = string(location.uri);
  if (uri === undefined) return '';

  for (let depth = 0; !ABSOLUTE_URI.test(uri) && location.uriBaseId !== undefined; depth++) {
    if (depth === BASES_MAX) {
      throw new Error(`its URI base ${String(string(artifact.uriBaseId))} refers to itself`);
    }
    location = table(table(run.originalUriBaseIds)[string(location.uriBaseId) ?? '']);
    const base = string(location.uri) ?? '';
    uri = base === '' || base.endsWith('/') ? base + uri : `${base}/${uri}`;
  }

  const path = decodePercent(uri.replace(/^file:(?:\/\/(?:localhost)?(?=\/))?/i, ''));
  return /^[a-z][a-z\d+.-]*:\//i.test(path) ? path : posix.resolve(directory, path);
}

/** Some scanners do not percent-encode paths, so a `%` that starts no valid escape is kept. */
function decodePercent(uri: string): string {
  return uri.replaceAll(/(?:%[\da-f]{2})+/gi, (escapes) => {
    try {
      return decodeURIComponent(escapes);
    } catch {
      return escapes;
    }
  });
}

/**
 * Lenient accessors for the log: `table`, `tables` and `string` return an empty value if the input
 * has another type.
 */
const table = (value: unknown): Table => (isRecord(value) ? value : {});
const tables = (value: unknown): Table[] => (Array.isArray(value) ? value.map(table) : []);
const string = (value: unknown): string | undefined =>
  typeof value === 'string' ? value : undefined;

function element(list: unknown, index: unknown): Table | undefined {
  const found: unknown = Array.isArray(list) && typeof index === 'number' ? list[index] : undefined;
  return isRecord(found) ? found : undefined;
}
