/**
 * Prepares an agent program's state folders, such as `~/.claude`, for the full sandbox. They stay
 * writable, so that the program can save its login and its conversations (`sessions`). Entries that
 * the program would execute the next time that the user starts it (hooks, MCP servers, plugins,
 * commands) are "preserved": the agent's changes to them are discarded.
 *
 * The folders come from the agent's preset, which is Skein's built-in configuration for a known
 * program, or from `state:` in skein.yaml.
 */
import { existsSync, realpathSync } from 'node:fs';
import { mkdir, readdir, readFile, stat } from 'node:fs/promises';
import { homedir } from 'node:os';
import { basename, join, resolve, sep } from 'node:path';
import type { work } from '../../contracts/index.ts';
import { ActivityError } from '../../../../runtime/embedded/activity.ts';
import { entryAt, realPath, within } from '../../../../runtime/embedded/paths.ts';
import { cacheHome, mayCreate } from '../../../../runtime/embedded/places.ts';
import { type Preset, PRESETS } from './presets/preset-table.ts';
import type { StateFolder } from './presets/traits.ts';

type Env = Readonly<Record<string, string | undefined>>;
type Attempt = Pick<work.AgentPayload, 'agent' | 'repository' | 'sandbox'>;

export interface PreparedState {
  readonly writable: readonly string[];
  readonly preserved: readonly string[];
  /** The login files, which may not exist yet. */
  readonly logins: readonly string[];
  /** The login files that the program refreshes under a lock, with the name of that lock. */
  readonly lockedLogins: readonly { readonly file: string; readonly programLock: string }[];
  /**
   * The environment variables that selected the folders, such as `CODEX_HOME`. Their values are
   * made absolute because the agent runs in another directory.
   */
  readonly env: Readonly<Record<string, string>>;
}

const SCRIPT = /\.(?:(?:ba|z)?sh|fish|ps1|py|rb|pl|[cm]?[jt]s|toml|md)$|^(?:bin|scripts)$/;
const SETTINGS_BYTES_MAX = 256 * 1024;

/**
 * Resolves a state folder to an absolute path. The first of `paths` may start with a variable, such
 * as `$CODEX_HOME`, and is used if that variable is set. Otherwise the last of `paths` is used.
 */
export function resolveStatePath({ paths }: Pick<StateFolder, 'paths'>, env: Env): string {
  const variable = selectingVariable(paths, env);
  let path = paths.at(-1)!;
  if (variable !== undefined) path = paths[0]!.replace(`$${variable}`, () => env[variable]!);
  return resolve(path.replace(/^~(?=\/|$)/, () => env.HOME ?? homedir()));
}

/**
 * Validates a path listed under `state:` in skein.yaml. Returns why it cannot be made writable, or
 * null.
 */
export function validateStatePath(path: string, env: Env): string | null {
  if (!/^~?\/|^~$/.test(path) || /\p{Cc}/u.test(path)) {
    return `${JSON.stringify(path)} is neither absolute nor starts with ~/`;
  }

  const real = (named: string): string => realPath(named) ?? named;
  const contains = (inner: string): boolean =>
    within(real(inner), real(resolveStatePath({ paths: [path] }, env)));
  if (contains(env.HOME ?? homedir())) return `${path} contains your home directory`;
  if (contains(cacheHome(env))) {
    return `${path} contains Skein's cache, which holds the results of checks`;
  }
  return null;
}

/**
 * Returns those presets' state folders that `paths` refer to and that contain a login file. A path
 * refers to a folder if it is the folder itself, its login file, or `~/.NAME`, where NAME is the
 * preset's name.
 */
export function loginFoldersAmong(paths: readonly string[], env: Env): string[] {
  const named = paths
    .filter((path) => validateStatePath(path, env) === null)
    .map((path) => resolveStatePath({ paths: [path] }, env));
  return PRESETS.flatMap(({ name, state }) =>
    state.flatMap((folder) => {
      if (folder.login === undefined) return [];
      const path = resolveStatePath(folder, env);
      const login = join(path, folder.login);
      const aliases = [path, login, resolveStatePath({ paths: [`~/.${name}`] }, env)];
      const isNamed = aliases.some((alias) => named.includes(alias));
      return isNamed && existsSync(login) ? [path] : [];
    }),
  );
}

/**
 * Resolves the state folders and creates missing ones. The program could not create them in the
 * sandbox, and would lose its sessions.
 */
export async function prepareState(
  preset: Preset | undefined,
  env: Env,
  attempt: Attempt,
): Promise<PreparedState> {
  const declared = declaredFolders(attempt.agent.state ?? [], env);
  const wanted = new Set([...(preset?.state ?? []), ...declared]);
  const folders = await Promise.all(
    [...wanted].map((folder) => prepareFolder(folder, env, attempt)),
  );

  const writable = new Set(folders.flatMap((folder) => folder.writable));
  const needsKeychain = PRESETS.some(
    ({ usesKeychain, state }) => usesKeychain && state.some((folder) => wanted.has(folder)),
  );
  if (needsKeychain) {
    const keychains = resolveStatePath({ paths: ['~/Library/Keychains'] }, env);
    if (existsSync(keychains)) writable.add(keychains);
  }

  return {
    writable: [...writable],
    logins: folders.flatMap(({ logins }) => logins),
    lockedLogins: folders.flatMap(({ lockedLogins }) => lockedLogins),
    preserved: folders.flatMap(({ preserved }) => preserved),
    env: Object.fromEntries(folders.flatMap((folder) => Object.entries(folder.env))),
  };
}

async function prepareFolder(
  folder: StateFolder,
  env: Env,
  { agent, repository, sandbox }: Attempt,
): Promise<PreparedState> {
  const path = resolveStatePath(folder, env);
  const variable = selectingVariable(folder.paths, env);
  const contains = (inner: string): boolean => join(inner, sep).startsWith(join(path, sep));
  if (sandbox === 'full' && contains(env.HOME ?? homedir())) {
    const what = `${variable ?? path} names ${path}, which contains your home directory and would be writable for the agent`;
    throw new ActivityError(`${what}; give the agent a folder of its own`, { retryable: false });
  }

  if (folder.isFile !== true) {
    const sessions = join(path, folder.sessions ?? '');
    if (!mayCreate(sessions)) {
      const remedy = `set ${folderVariable(folder.paths) ?? 'HOME'} to a writable directory`;
      throw new ActivityError(
        `agent ${agent.name} cannot write to its state folder ${path}; ${remedy}`,
        { retryable: false },
      );
    }
    await mkdir(sessions, { recursive: true, mode: 0o700 });
  }

  // If only some entries of the folder are preserved, preserve the user's own scripts too. `.`
  // already preserves the whole folder.
  const preservesAllOrNothing = folder.preserved.length === 0 || folder.preserved.includes('.');
  const scripts = preservesAllOrNothing ? [] : await findUserScripts(path, folder);
  const preserved = new Set([...folder.preserved, ...scripts].map((name) => join(path, name)));
  // Some programs keep git worktrees in their state folder, so the user's repository may be inside
  // it. The repository is then preserved too, so that the agent cannot change it.
  if (contains(repository)) preserved.add(repository);

  const { login, refreshLock: programLock } = folder;
  const logins = login === undefined ? [] : [join(path, login)];
  const variables: Record<string, string> = {};
  if (variable !== undefined) {
    variables[variable] = resolveStatePath({ paths: [env[variable]!] }, env);
  }
  return {
    writable: existsSync(path) ? [path] : [],
    preserved: [...preserved],
    logins,
    lockedLogins: programLock === undefined ? [] : logins.map((file) => ({ file, programLock })),
    env: variables,
  };
}

/**
 * Creates a preset's session folders in `privateState`, where they take the place of the user's
 * (`Sandbox.privateState`). Returns the counterpart of each state folder.
 */
export function preparePrivateState(
  { state }: Preset,
  env: Env,
  privateState: string,
): Promise<string[]> {
  return Promise.all(
    state
      .filter(({ sessions }) => sessions !== undefined)
      .map(async (folder) => {
        const path = join(privateState, realpathSync.native(resolveStatePath(folder, env)));
        await mkdir(join(path, folder.sessions!), { recursive: true, mode: 0o700 });
        return path;
      }),
  );
}

/**
 * Converts the paths under `state:` to folders. If a path contains the state folder of a preset,
 * that folder is returned too, so that its preserved entries still apply when a wrapper script
 * starts the program.
 */
function declaredFolders(paths: readonly string[], env: Env): StateFolder[] {
  return paths.flatMap((declared) => {
    const path = resolveStatePath({ paths: [declared] }, env);
    const presetFolders = PRESETS.flatMap(({ state }) => state).filter((folder) =>
      within(resolveStatePath(folder, env), path),
    );
    return [
      { paths: [path], isFile: entryAt(realPath(path) ?? path)?.isFile() === true, preserved: [] },
      ...presetFolders,
    ];
  });
}

/** Returns the variable that can select a folder, such as `CODEX_HOME`. */
function folderVariable(paths: readonly string[]): string | undefined {
  return /^\$(\w+)/.exec(paths[0]!)?.[1];
}

/** Returns the folder's variable if it is set. */
function selectingVariable(paths: readonly string[], env: Env): string | undefined {
  const name = folderVariable(paths);
  return name !== undefined && (env[name] ?? '') !== '' ? name : undefined;
}

/**
 * Lists the entries of a state folder that the program might run: scripts, executables, and
 * anything that is mentioned in its settings files.
 */
async function findUserScripts(
  path: string,
  { preserved, sessions, login }: StateFolder,
): Promise<string[]> {
  const entries = await Promise.all(
    (await readdir(path)).map(async (name) => {
      const found = await stat(join(path, name)).catch(() => null);
      if (found?.isFile() !== true) return { name, text: '', isExecutable: false };

      const isSettings =
        preserved.includes(name) && /\.(?:json|toml)$/.test(name) && !name.startsWith('.');
      const isReadable = isSettings && found.size <= SETTINGS_BYTES_MAX;
      const text = isReadable ? await readFile(join(path, name), 'utf8').catch(() => '') : '';
      const isExecutable = (found.mode & 0o111) !== 0 && !/\.(?:json|sqlite|db)/.test(name);
      return { name, text, isExecutable };
    }),
  );

  const settings = entries.map(({ text }) => text).join('\n');
  return entries
    .filter(({ name }) => name !== sessions && name !== login)
    .filter(
      ({ name, isExecutable }) =>
        isExecutable || SCRIPT.test(name) || settings.includes(`${basename(path)}/${name}`),
    )
    .map(({ name }) => name);
}
