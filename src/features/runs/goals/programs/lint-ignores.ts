/**
 * Filters out the files that a repository's linter is configured to ignore, so that goals do not
 * plan, edit or count them. ESLint is queried through its API. The ignore lists of other linters
 * use gitignore syntax and are evaluated by git. If a linter cannot be queried, it is assumed to
 * ignore nothing.
 */
import { spawnSync } from 'node:child_process';
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';

const ESLINT = /^(?:eslint\.config\.[cm]?[jt]s|\.eslintrc(?:\.\w+)?)$/;
const TIME_MS = 20_000;
const OUTPUT_MAX = 64 * 1024 * 1024;

interface EslintModule {
  readonly ESLint: new (options: { cwd: string }) => {
    isPathIgnored(path: string): Promise<boolean>;
  };
}

/**
 * Returns the `files` that no linter ignores. `directory` is where the linter is configured, or ''
 * for the root. Paths are relative to the root.
 */
export async function withoutLintIgnored(
  workspace: string,
  directory: string,
  files: readonly string[],
): Promise<string[]> {
  const configDirectory = join(workspace, directory);
  const patterns = [
    ...ignoreFile(configDirectory),
    ...oxlint(configDirectory),
    ...biome(configDirectory),
  ];
  const left =
    patterns.length === 0 ? [...files] : filterByPatterns(workspace, directory, files, patterns);
  if (!readdirSync(configDirectory).some((name) => ESLINT.test(name))) return left;
  try {
    const require = createRequire(join(configDirectory, 'package.json'));
    const { ESLint } = (await import(
      pathToFileURL(require.resolve('eslint')).href
    )) as EslintModule;
    const linter = new ESLint({ cwd: configDirectory });
    const ignored = await Promise.all(
      left.map((path) => linter.isPathIgnored(join(workspace, path))),
    );
    return left.filter((_, i) => !ignored[i]);
  } catch {
    return left;
  }
}

function ignoreFile(configDirectory: string): string[] {
  const file = join(configDirectory, '.eslintignore');
  return existsSync(file) ? readFileSync(file, 'utf8').split('\n') : [];
}

function oxlint(configDirectory: string): string[] {
  return strings(
    (
      settings(configDirectory, ['.oxlintrc.json', '.oxlintrc.jsonc']) as {
        ignorePatterns?: unknown;
      }
    ).ignorePatterns,
  );
}

/**
 * Biome 2 lists exclusions in `files.includes` with a `!` prefix. Biome 1 has a separate
 * `files.ignore` list.
 */
function biome(configDirectory: string): string[] {
  const { files = {} } = settings(configDirectory, ['biome.json', 'biome.jsonc']) as {
    files?: { includes?: unknown; ignore?: unknown };
  };
  const not = strings(files.includes).flatMap((one) =>
    one.startsWith('!') ? [one.replace(/^!+/, '')] : [],
  );
  return [...strings(files.ignore), ...not];
}

function strings(value: unknown): string[] {
  return Array.isArray(value) ? value.filter((one): one is string => typeof one === 'string') : [];
}

function settings(configDirectory: string, names: readonly string[]): object {
  const name = names.find((one) => existsSync(join(configDirectory, one)));
  if (name === undefined) return {};
  try {
    const text = readFileSync(join(configDirectory, name), 'utf8').replaceAll(
      /"(?:[^"\\]|\\.)*"|\/\/[^\n]*|\/\*[^]*?\*\//g,
      (part) => (part.startsWith('"') ? part : ''),
    );
    const value: unknown = JSON.parse(text.replaceAll(/,(\s*[}\]])/g, '$1'));
    return typeof value === 'object' && value !== null ? value : {};
  } catch {
    return {};
  }
}

/** Returns the files that match none of the gitignore-style patterns, using `git check-ignore`. */
function filterByPatterns(
  workspace: string,
  directory: string,
  files: readonly string[],
  patterns: readonly string[],
): string[] {
  const prefix = directory === '' ? '' : `${directory}/`;
  const temp = mkdtempSync(join(tmpdir(), 'ignored-'));
  try {
    const list = join(temp, 'patterns');
    writeFileSync(list, patterns.join('\n'));
    // Use an empty temporary repository, so that the real repository's ignore rules do not apply.
    // `./` keeps git from reading a leading colon as pathspec magic.
    const candidates = files
      .filter((path) => path.startsWith(prefix))
      .map((path) => `./${path.slice(prefix.length)}`);
    const env = { ...process.env, GIT_CONFIG_GLOBAL: '/dev/null', GIT_CONFIG_NOSYSTEM: '1' };
    const options = {
      cwd: temp,
      env,
      encoding: 'utf8',
      timeout: TIME_MS,
      maxBuffer: OUTPUT_MAX,
    } as const;
    spawnSync('git', ['init', '-q', '.'], options);
    const check = [
      '-c',
      `core.excludesFile=${list}`,
      'check-ignore',
      '--no-index',
      '--stdin',
      '-z',
    ];
    const done = spawnSync('git', check, { ...options, input: candidates.join('\0') });
    if (done.status !== 0) return [...files];
    const ignored = new Set(
      done.stdout.split('\0').map((path) => `${prefix}${path.slice('./'.length)}`),
    );
    return files.filter((path) => !ignored.has(path));
  } finally {
    rmSync(temp, { recursive: true, force: true });
  }
}
