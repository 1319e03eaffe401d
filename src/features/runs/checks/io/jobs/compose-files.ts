/** Reads the services of Docker Compose files, as far as Skein can stand in for them. */
import { posix } from 'node:path';
import { parseEnv } from 'node:util';
import { decodeText, EncodingError } from '../../../../../core/kernel/decode-text.ts';
import { table, type Table } from '../../../workspace/io/environment/install/files.ts';
import type { Tree } from '../detection/tree.ts';
import { type DeclaredService, declareService } from './addresses.ts';
import { readYaml } from './ci/read-yaml.ts';
import { asList, asText, asTexts, type Variables } from './ci/translation.ts';

export interface ComposeService extends DeclaredService {
  readonly name: string;
  /** Whether it has no image but one that is built from the project. */
  readonly isBuilt: boolean;
  readonly isPublished: boolean;
  readonly dependsOn: readonly string[];
  readonly profiles: readonly string[];
}

/** In Compose's order of preference. */
const DEFAULT_FILES = ['compose.yaml', 'compose.yml', 'docker-compose.yaml', 'docker-compose.yml'];
/** The user's own `.env` is not in the tree, and usually starts as a copy of a sample. */
const ENV_FILES = ['.env', '.env.example', '.env.sample'];

/** Returns the files that Compose reads in this directory if it is given none. */
export function defaultComposeFiles({ treeFiles }: Tree, directory: string): string[] {
  const find = (names: readonly string[]): string[] =>
    names.map((name) => posix.join(directory, name)).filter((path) => treeFiles.includes(path));
  const [main] = find(DEFAULT_FILES);
  const [override] = find(DEFAULT_FILES.map((name) => name.replace('.', '.override.')));
  return main === undefined ? [] : [main, ...(override === undefined ? [] : [override])];
}

/**
 * Later files add to earlier ones. `env` takes precedence over `.env`. Returns a sentence if a file
 * cannot be read.
 */
export async function readComposeServices(
  tree: Tree,
  files: readonly string[],
  env: Variables,
): Promise<ComposeService[] | string> {
  try {
    return await readServices(tree, files, env);
  } catch (error) {
    if (!(error instanceof EncodingError)) throw error;
    return error.message;
  }
}

async function readServices(
  tree: Tree,
  files: readonly string[],
  env: Variables,
): Promise<ComposeService[] | string> {
  const directory = posix.dirname(files[0] ?? '');
  const envFile = ENV_FILES.map((name) => posix.join(directory, name)).find((path) =>
    tree.treeFiles.includes(path),
  );
  const readEnv = async (path: string | undefined): Promise<Variables> =>
    parseEnv(
      (path === undefined ? null : await tree.readFile(path, decodeText)) ?? '',
    ) as Variables;
  const variables = { ...(await readEnv(envFile)), ...env };
  const fill = (value: unknown): string => interpolate(asText(value) ?? '', variables);

  const definitions = new Map<string, Table[]>();
  for (const file of files) {
    const read = await readYaml(tree, file);
    if (typeof read === 'string') return read;
    for (const [name, definition] of Object.entries(table(read.content.services))) {
      definitions.set(name, [...(definitions.get(name) ?? []), table(definition)]);
    }
  }

  const services: ComposeService[] = [];
  for (const [name, parts] of definitions) {
    const all = (key: string): unknown[] => parts.flatMap((part) => asList(part[key]));
    const settings: Record<string, string> = {};
    for (const entry of all('env_file')) {
      const path = posix.join(directory, fill(table(entry).path ?? entry));
      Object.assign(
        settings,
        await readEnv(path === posix.join(directory, '.env') ? envFile : path),
      );
    }
    for (const [key, value] of all('environment').flatMap(asPairs)) {
      settings[key] = value == null ? (variables[key] ?? '') : fill(value);
    }

    const ports = all('ports').map((entry) =>
      fill(asText(entry) ?? asTexts([table(entry).published, table(entry).target]).join(':')),
    );
    // The application may get the password from the user's own file, which differs from the sample.
    const isPasswordOpen =
      !envFile?.endsWith('.env') &&
      /\$|\.env/.test(JSON.stringify([all('environment'), all('env_file')]));
    if (isPasswordOpen) settings.POSTGRES_HOST_AUTH_METHOD = 'trust';

    const image = fill(all('image').at(-1));
    const command = asTexts(parts.findLast((part) => 'command' in part)?.command).map(fill);
    services.push({
      ...declareService([name], image, settings, ports, command),
      name,
      isBuilt: image === '' || all('build').length > 0,
      isPublished: ports.length > 0,
      dependsOn: all('depends_on').flatMap((entry) => asText(entry) ?? Object.keys(table(entry))),
      profiles: asTexts(all('profiles')),
    });
  }
  return services;
}

/** Reads `NAME=value`, `NAME` or a mapping. */
function asPairs(entry: unknown): [string, unknown][] {
  if (typeof entry !== 'string') return Object.entries(table(entry));
  const [name = '', value] = entry.split(/=(.*)/s);
  return [[name, value]];
}

function interpolate(text: string, variables: Variables): string {
  const reference = /\$(?:\$|(\w+)|\{(\w+)(?:(:?)([-?+])((?:[^{}]|\{[^{}]*\})*))?\})/g;
  return text.replaceAll(
    reference,
    (_, bare?: string, braced?: string, colon?: string, operator?: string, other: string = '') => {
      const name = bare ?? braced;
      if (name === undefined) return '$';
      const value = Object.hasOwn(variables, name) ? variables[name] : undefined;
      const isSet = colon === ':' ? Boolean(value) : value !== undefined;
      if (operator === '+') return isSet ? interpolate(other, variables) : '';
      return operator === '-' && !isSet ? interpolate(other, variables) : (value ?? '');
    },
  );
}
