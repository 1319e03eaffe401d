/**
 * Says what to install after a landing has changed the declared dependencies. Go, Cargo, Maven and
 * Gradle fetch theirs unasked.
 */
import { existsSync } from 'node:fs';
import { join, posix } from 'node:path';
import { parse as parseToml } from 'smol-toml';
import { shellWord } from '../../../core/kernel/shell-quote.ts';
import { git, type GitIo, gitOk } from '../workspace/io/repository/git.ts';

/**
 * The lock files of each manifest, with their commands. The last entry applies without a lock file.
 */
const INSTALLERS: Readonly<Record<string, readonly (readonly [lock: string, command: string])[]>> =
  {
    'package.json': [
      ['pnpm-lock.yaml', 'pnpm install'],
      ['yarn.lock', 'yarn install'],
      ['bun.lock', 'bun install'],
      ['bun.lockb', 'bun install'],
      ['package-lock.json', 'npm install'],
    ],
    'pyproject.toml': [
      ['uv.lock', 'uv sync'],
      ['poetry.lock', 'poetry install'],
      ['pdm.lock', 'pdm install'],
      ['pylock.toml', 'pip install -e .'],
    ],
    Pipfile: [['Pipfile.lock', 'pipenv install --dev']],
    Gemfile: [['Gemfile.lock', 'bundle install']],
    'composer.json': [['composer.lock', 'composer install']],
  };
const REQUIREMENTS = /(?:^|\/)(?:[^/]*requirements[^/]*|requirements\/[^/]+)\.txt$/;

export async function installHints(
  io: GitIo,
  top: string,
  from: string,
  to: string,
): Promise<string[]> {
  const options = { cwd: top };
  const listing = await gitOk(
    io,
    ['diff-tree', '-r', '-z', '--name-only', '--diff-filter=d', from, to],
    options,
  );
  const commands = new Set<string>();
  for (const path of listing.split('\0')) {
    if (REQUIREMENTS.test(path)) commands.add(`pip install -r ${shellWord(path)}`);
    const name = posix.basename(path);
    const [manifest, installers] =
      Object.entries(INSTALLERS).find(
        ([file, all]) => file === name || all.some(([lock]) => lock === name),
      ) ?? [];
    if (installers === undefined) continue;
    const declared = async (commit: string): Promise<string> =>
      declaredDependencies(
        name,
        (await git(io, ['cat-file', 'blob', `${commit}:${path}`], options)).out,
      );
    if (name !== manifest || (await declared(from)) !== (await declared(to))) {
      commands.add(installCommand(top, posix.dirname(path), installers));
    }
  }
  return [...commands].map(
    (command) => `the dependencies have changed; install them with: ${command}`,
  );
}

/** The nearest lock file decides, because a workspace has one for all its packages. */
function installCommand(
  top: string,
  directory: string,
  installers: (typeof INSTALLERS)[string],
): string {
  const inDirectory = (place: string, command: string): string =>
    place === '.' ? command : `cd ${shellWord(place)} && ${command}`;
  for (let place = directory; ; place = posix.dirname(place)) {
    const found = installers.find(([lock]) => existsSync(join(top, place, lock)));
    if (found !== undefined) return inDirectory(place, found[1]);
    if (place === '.') return inDirectory(directory, installers.at(-1)![1]);
  }
}

/**
 * The part of a manifest that declares dependencies. One that cannot be parsed counts as a whole.
 */
function declaredDependencies(name: string, text: string): string {
  const pick = (value: unknown): unknown[] =>
    Object.entries(value ?? {}).flatMap(([key, inner]: [string, unknown]) =>
      /dependenc|^require(?:-dev)?$|^overrides$|^resolutions$/i.test(key)
        ? [inner]
        : typeof inner === 'object'
          ? pick(inner)
          : [],
    );
  try {
    if (name.endsWith('.toml')) return JSON.stringify(pick(parseToml(text)));
    return JSON.stringify(pick(JSON.parse(text || '{}')));
  } catch {
    return text;
  }
}
