/**
 * Reads `.gitlab-ci.yml` as GitLab merges it: with its local includes and their inputs, `extends`,
 * `!reference` and `default`.
 */
import { posix } from 'node:path';
import { isRecord } from '../../../../../../core/kernel/copy.ts';
import { table, type Table } from '../../../../workspace/io/environment/install/files.ts';
import { matchesWorkspaceGlob } from '../../detection/projects.ts';
import type { Tree } from '../../detection/tree.ts';
import { readYaml } from './read-yaml.ts';
import { asList, asText, asTexts } from './translation.ts';

export interface Pipeline {
  readonly variables: Table;
  readonly stages: readonly string[];
  /** `missing` names the templates that a job refers to and that no readable file defines. */
  readonly jobs: readonly {
    readonly name: string;
    readonly job: Table;
    readonly missing: readonly string[];
  }[];
  /** The includes that were not read, each with the reason. */
  readonly unread: readonly (readonly [name: string, reason: string])[];
}

export const GITLAB_FILE = '.gitlab-ci.yml';
const INHERITED = ['image', 'services', 'cache', 'before_script', 'after_script'];
const KEYWORDS = new Set([...INHERITED, 'default', 'include', 'stages', 'variables', 'workflow']);
/** GitLab's own limits. */
const INCLUDES_MAX = 150;
const DEPTH_MAX = 11;
/** Bounds templates that refer to each other several times, which could grow exponentially. */
const LOOKUPS_MAX = 100_000;

export async function readPipeline(tree: Tree): Promise<Pipeline> {
  const unread: [string, string][] = [];
  const visited = new Set<string>();
  const readFile = async (file: string, inputs: Table): Promise<Table> => {
    const key = JSON.stringify([file, inputs]);
    if (visited.has(key)) return {};
    visited.add(key);
    const read =
      visited.size > INCLUDES_MAX
        ? `there are more than ${INCLUDES_MAX} includes`
        : await readYaml(tree, file);
    if (typeof read === 'string') {
      unread.push([file, read]);
      return {};
    }

    const content = table(withInputs(read.content, table(table(read.header.spec).inputs), inputs));
    let merged: Table = {};
    for (const entry of asList(content.include)) {
      const local = asText(table(entry).local ?? entry);
      const isLocal = local !== undefined && !/^https?:/.test(local);
      if (!isLocal) {
        unread.push([
          local ?? asTexts(Object.values(table(entry)))[0] ?? 'include',
          'it is included from elsewhere',
        ]);
      }
      for (const path of isLocal ? matchingFiles(tree, local) : []) {
        merged = merge(merged, await readFile(path, table(table(entry).inputs)));
      }
    }
    return merge(merged, content);
  };
  const config = await readFile(GITLAB_FILE, {});

  const globals = Object.fromEntries(INHERITED.map((key) => [key, config[key]]));
  const templates = new Templates(config);
  const jobs = Object.keys(config).flatMap((name) => {
    if (name.startsWith('.') || KEYWORDS.has(name) || !isRecord(config[name])) return [];
    const missing = new Set<string>();
    const own = templates.job(name, missing);
    const defaults =
      table(own.inherit).default === false ? {} : { ...globals, ...table(config.default) };
    return {
      name,
      job: table(templates.withReferences({ ...defaults, ...own }, missing)),
      missing: [...missing],
    };
  });
  const variables = table(templates.withReferences(config.variables, new Set()));
  return { variables, stages: asTexts(config.stages ?? ['build', 'test', 'deploy']), jobs, unread };
}

class Templates {
  readonly #config: Table;
  #lookups = 0;

  constructor(config: Table) {
    this.#config = config;
  }

  /** Returns a job or template, merged into those that it `extends`. */
  job(name: string, missing: Set<string>, depth = 0): Table {
    this.#lookups += 1;
    if (depth > DEPTH_MAX || this.#lookups > LOOKUPS_MAX) {
      throw new Error(`${name} extends or refers to itself`);
    }
    if (!Object.hasOwn(this.#config, name)) missing.add(name);
    const own = table(this.#config[name]);
    return [
      ...asTexts(own.extends).map((parent) => this.job(parent, missing, depth + 1)),
      own,
    ].reduce(merge);
  }

  withReferences(value: unknown, missing: Set<string>, depth = 0): unknown {
    if (Array.isArray(value)) return value.map((item) => this.withReferences(item, missing, depth));
    if (!isRecord(value)) return value;
    const [name, ...keys] = asTexts(value['!reference']);
    if (name === undefined) {
      return Object.fromEntries(
        Object.entries(value).map(([key, item]) => [
          key,
          this.withReferences(item, missing, depth),
        ]),
      );
    }
    const job = this.job(name, missing, depth);
    const target = keys.reduce<unknown>(
      (node, key) => table(node)[key],
      keys.length === 0 ? this.#config[name] : job,
    );
    return this.withReferences(target ?? [], missing, depth + 1);
  }
}

/** Mappings are merged, and any other value is replaced. */
function merge(base: Table, override: Table): Table {
  const merged = new Map(Object.entries(base));
  for (const [key, value] of Object.entries(override)) {
    const earlier = merged.get(key);
    const areMappings =
      isRecord(earlier) && isRecord(value) && !('!reference' in earlier || '!reference' in value);
    merged.set(key, areMappings ? merge(earlier, value) : value);
  }
  return Object.fromEntries(merged);
}

function matchingFiles({ treeFiles }: Tree, pattern: string): string[] {
  const path = posix.join('.', pattern);
  const glob = path.replace(/\*\*(?!\/)/, '**/*');
  return path.includes('*') ? treeFiles.filter((file) => matchesWorkspaceGlob(glob, file)) : [path];
}

/** Replaces `$[[ inputs.name ]]` in keys and values. */
function withInputs(value: unknown, declared: Table, given: Table): unknown {
  if (Array.isArray(value)) return value.map((item) => withInputs(item, declared, given));
  const input = (name: string): unknown => given[name] ?? table(declared[name]).default;
  const pattern = /\$\[\[\s*inputs\.([\w-]+)[^\]]*\]\]/g;
  const fill = (text: string): string =>
    text.replaceAll(pattern, (_, name: string) => asText(input(name)) ?? '');
  if (isRecord(value)) {
    return Object.fromEntries(
      Object.entries(value).map(([key, item]) => [fill(key), withInputs(item, declared, given)]),
    );
  }
  if (typeof value !== 'string') return value;
  const [only] = value.matchAll(pattern);
  return only?.[0] === value ? input(only[1]!) : fill(value);
}
