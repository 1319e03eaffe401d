/**
 * Reads the extra access that the user grants to sandboxed programs (paths, ignored files and local
 * services), and validates it before a run starts.
 */
import { homedir } from 'node:os';
import { isAbsolute, join, posix, resolve } from 'node:path';
import type { work } from '../contracts/index.ts';
import { truncateAfter } from '../../../core/kernel/truncate.ts';
import { presetForAgent } from '../agents/io/presets/preset-table.ts';
import { detectLogin } from '../agents/io/presets/resolve-agent.ts';
import { ignoredMatching } from './io/environment/granted-files.ts';
import { userPath } from './io/environment/env.ts';
import { findServer, installCommand } from '../checks/io/index.ts';
import { entryAt, realPath, within } from '../../../runtime/embedded/paths.ts';
import type { Outcome, Problem } from '../../../platform/types.ts';

/**
 * The granted paths to read, and the local services to reach, split into TCP ports and Unix
 * sockets.
 */
export interface Grants {
  /** Absolute paths. */
  readonly read: readonly string[];
  readonly ports: readonly number[];
  readonly sockets: readonly string[];
}

// The limits in the schema of `work.Access`.
const ENTRIES_MAX = 256;
const ENTRY_LENGTH_MAX = 4096;
const PORT = /^(?:(?:localhost|127\.0\.0\.1|\[::1\])?:)?(\d+)$/i;
/** How each list is named in error messages: its key in skein.yaml and its flag. */
const SETTINGS = {
  read: 'sandbox.read (--sandbox-read)',
  files: 'sandbox.files (--sandbox-file)',
  services: 'sandbox.services (--sandbox-service)',
} as const;

export function resolveGrants(access: work.Access | undefined, repository: string): Grants {
  const { read = [], services = [] } = access ?? {};
  return {
    read: read.map((path) => absolute(path, repository)),
    ports: [...new Set(services.flatMap((service) => parsePort(service) ?? []))],
    sockets: services
      .filter((service) => parsePort(service) === null)
      .map((path) => absolute(path, repository)),
  };
}

/**
 * Rejects a grant that is malformed or matches nothing, because the run would otherwise proceed
 * without what the user asked for.
 */
export async function checkedAccess(
  access: work.Access,
  repository: string,
): Promise<Outcome<work.Access>> {
  const faults = {
    read: (path: string) =>
      realPath(absolute(path, repository)) === null
        ? missingFault(`${absolute(path, repository)} does not exist`)
        : null,
    files: (pattern: string) => fileFault(pattern, repository),
    services: (service: string) => serviceFault(service, repository),
  };
  const found: Fault[] = [];
  for (const list of ['read', 'files', 'services'] as const) {
    if (access[list].length > ENTRIES_MAX) {
      found.push(
        usageFault(
          `${SETTINGS[list]} has ${access[list].length} entries, and at most ${ENTRIES_MAX} are allowed`,
        ),
      );
      continue;
    }
    for (const entry of access[list]) {
      const isMalformed =
        entry.trim() === '' || entry.length > ENTRY_LENGTH_MAX || /\p{Cc}/u.test(entry);
      const fault = isMalformed
        ? usageFault(`must be one line of 1 to ${ENTRY_LENGTH_MAX} characters`)
        : await faults[list](entry);
      const shown = JSON.stringify(truncateAfter(entry, 200));
      if (fault !== null) {
        found.push({ ...fault, text: `${SETTINGS[list]}: ${shown}: ${fault.text}` });
      }
    }
  }
  found.push(...(await privateServiceFaults(access.privateServices ?? [])));
  const [first, ...others] = found;
  if (first === undefined) return { ok: true, value: access };
  const next = 'correct or remove the entry in skein.yaml or on the command line';
  return {
    ok: false,
    problem: { kind: first.kind, what: first.text, details: others.map(({ text }) => text), next },
  };
}

export function grantedServiceNotes({ access }: Pick<work.RunSpec, 'access'>): string[] {
  const { services = [] } = access ?? {};
  if (services.length === 0) return [];
  return [
    `unreviewed code will write to your own service at ${services.join(', ')}, and can destroy its data: use a disposable one`,
  ];
}

/**
 * Returns warnings about agents that log in through a cloud provider, if the sandbox will hide that
 * provider's credentials folder. There is one warning per agent preset.
 */
export function hiddenLoginNotes(
  {
    agents,
    reviewer,
    access,
    repository,
    sandbox,
  }: Pick<work.RunSpec, 'agents' | 'reviewer' | 'access' | 'repository' | 'sandbox'>,
  env: Readonly<Record<string, string | undefined>>,
): string[] {
  if (sandbox !== 'full') return [];
  const granted = resolveGrants(access, repository).read.flatMap((path) => realPath(path) ?? []);
  const presets = new Set(
    [...agents, ...(reviewer === undefined ? [] : [reviewer])].flatMap(
      (agent) => presetForAgent(agent)?.name ?? [],
    ),
  );
  return [...presets].flatMap((name) => {
    // `seen` is the environment variable that indicates such a login, and `hidden` is the
    // provider's folder, starting with `~`.
    const { seen, hidden } = detectLogin(name, env);
    const folder =
      hidden === null ? null : realPath(join(env.HOME ?? homedir(), hidden.slice('~'.length)));
    if (folder === null || granted.some((path) => within(folder, path) || within(path, folder))) {
      return [];
    }
    return `${seen} is set, and the sandbox hides ${hidden}; if ${name} needs the credentials there, add --sandbox-read ${hidden}`;
  });
}

/**
 * What is wrong with one entry: it is malformed (`usage`), or names something that does not exist
 * (`missing`).
 */
interface Fault {
  readonly kind: Problem['kind'];
  readonly text: string;
}

const usageFault = (text: string): Fault => ({ kind: 'usage', text });
const missingFault = (text: string): Fault => ({ kind: 'missing', text });

async function privateServiceFaults(services: readonly work.PrivateService[]): Promise<Fault[]> {
  const faults: Fault[] = [];
  for (const [at, { kind, name, port, image = '' }] of services.entries()) {
    const twin = services
      .slice(0, at)
      .find((other) => other.name === name || (port !== 0 && other.port === port));
    if (twin !== undefined) {
      faults.push(usageFault(`services: ${name} has the name or the port of ${twin.name}`));
    }
    if (kind !== 'command' && (await findServer(kind, image, userPath(process.env))) === null) {
      faults.push(missingFault(`services: ${name} is not installed: ${installCommand(kind)}`));
    }
  }
  return faults;
}

function absolute(path: string, repository: string): string {
  return resolve(
    repository,
    path === '~' || path.startsWith('~/') ? join(homedir(), path.slice(1)) : path,
  );
}

function parsePort(service: string): number | null {
  const digits = PORT.exec(service)?.[1];
  return digits === undefined ? null : Number(digits);
}

async function fileFault(pattern: string, repository: string): Promise<Fault | null> {
  if (isAbsolute(pattern) || /^(?:~|\.\.)(?:\/|$)/.test(posix.normalize(pattern))) {
    return usageFault(
      'must lie inside the repository and be relative to it; use sandbox.read for other paths',
    );
  }
  const matches = await ignoredMatching(repository, pattern).catch(
    (error: unknown) => error as Error,
  );
  if (matches instanceof Error) return usageFault(matches.message);
  if (matches.length > 0) return null;
  return missingFault(
    entryAt(join(repository, pattern)) === null
      ? 'matches no git-ignored file'
      : 'is not a git-ignored file of yours; a committed file is in every checkout already, and an untracked one must be added to .gitignore',
  );
}

function serviceFault(service: string, repository: string): Fault | null {
  const port = parsePort(service);
  if (port !== null) {
    return port >= 1 && port <= 65_535 ? null : usageFault('a port is a number from 1 to 65535');
  }
  const path = absolute(service, repository);
  const entry = entryAt(realPath(path) ?? path);
  if (entry?.isSocket() === true) return null;
  if (entry !== null) return usageFault(`${path} is not a Unix socket`);
  return service.includes('/') && !service.includes('://')
    ? missingFault(`there is no socket at ${path}; start the service first`)
    : usageFault(
        'expected PORT, localhost:PORT or the path of a Unix socket; a grant is for this machine only',
      );
}
