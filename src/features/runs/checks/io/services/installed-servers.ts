/** Finds the installed program of a service, and says how it differs from CI's image. */
import { execFile } from 'node:child_process';
import { existsSync, globSync } from 'node:fs';
import { delimiter, dirname, join } from 'node:path';
import { promisify } from 'node:util';
import type { work } from '../../../contracts/index.ts';
import { realPath } from '../../../../../runtime/embedded/paths.ts';
import { postgresCollation, SERVICE_TYPES, type ServiceKind, ZONEINFO } from './service-table.ts';

export interface InstalledServer {
  readonly program: string;
  /** For example `PostgreSQL`, `Valkey` or `MariaDB`. */
  readonly product: string;
  readonly version: string;
  /** For PostgreSQL on Linux, the installed locales, such as `en_US.UTF-8`. */
  readonly locales: readonly string[];
}

const VERSION_MS_MAX = 10_000;
/** The first version of PostgreSQL in which ICU can provide a database's default collation. */
const ICU_SINCE = 15;
/** The extension that an image adds to PostgreSQL, by a word in its name. */
const EXTENSIONS = { postgis: 'postgis', pgvector: 'vector', timescale: 'timescaledb' };

const described = new Map<string, Promise<InstalledServer | null>>();

/**
 * Prefers the product and the major version of the service's image, and then the first on the
 * `path`.
 */
export async function findServer(
  kind: ServiceKind,
  image: string,
  path: string,
): Promise<InstalledServer | null> {
  const { programs, directories } = SERVICE_TYPES[kind];
  const newestFirst = (pattern: string): string[] =>
    globSync(pattern).toSorted((a, b) => b.localeCompare(a, 'en', { numeric: true }));
  const files = [...path.split(delimiter), ...directories.flatMap(newestFirst)]
    .flatMap((directory) => programs.map((name) => join(directory, name)))
    .filter((file) => existsSync(file));

  const found = await Promise.all(files.map((file) => describe(file, kind)));
  const servers = found.filter((server) => server !== null);
  const score = (server: InstalledServer): number => {
    if (!isSameProduct(server, image)) return 0;
    return majorVersion(image) === Number.parseInt(server.version) ? 2 : 1;
  };
  return servers.toSorted((a, b) => score(b) - score(a))[0] ?? null;
}

export function installCommand(kind: ServiceKind): string {
  const { debian, homebrew } = SERVICE_TYPES[kind].install;
  return process.platform === 'darwin' ? `brew install ${homebrew}` : `sudo apt install ${debian}`;
}

/** Returns a sentence for each way in which the server differs from the service's image. */
export function imageDifferences(service: work.PrivateService, server: InstalledServer): string[] {
  const { image, kind } = service;
  if (image === undefined) return [];
  const { product, version } = server;
  const differences: string[] = [];

  const major = majorVersion(image);
  const isSameVersion = major === null || major === Number.parseInt(version);
  if (!isSameProduct(server, image) || !isSameVersion) {
    differences.push(
      `CI uses the image ${image}, and checks get the installed ${product} ${version}`,
    );
  }

  for (const [word, extension] of Object.entries(EXTENSIONS)) {
    if (!image.includes(word) || hasExtension(server, extension)) continue;
    differences.push(
      `CI's image ${image} has the extension ${extension}, which the installed ${product} lacks`,
    );
  }
  if (image.includes('redis-stack')) {
    differences.push(`CI's image ${image} has modules that the installed ${product} may lack`);
  }

  if (kind === 'postgres') {
    differences.push(...collationDifferences(postgresCollation(service), server));
  }
  if (kind === 'mysql' && !existsSync(ZONEINFO)) {
    differences.push(
      `CI's image ${image} has named time zones, and this machine has no ${ZONEINFO}`,
    );
  }
  return differences;
}

function hasExtension({ program, version }: InstalledServer, extension: string): boolean {
  const folders = [
    `${dirname(program)}/../share/{,postgresql*/}extension`,
    `/usr/share/postgresql/${Number.parseInt(version)}/extension`,
  ];
  return globSync(folders.map((folder) => `${folder}/${extension}.control`)).length > 0;
}

function collationDifferences(locale: string, { version, locales }: InstalledServer): string[] {
  if (locale === 'C.UTF-8' || locales.includes(locale)) return [];
  const substitute =
    Number.parseInt(version) >= ICU_SINCE
      ? "ICU's order if the server has it, which can differ for punctuation"
      : 'another order, which may put Banana before apple';
  return [
    `CI's PostgreSQL sorts text by Linux's locale ${locale}, which is not installed: checks get ${substitute}`,
  ];
}

/**
 * Redis tells its programs apart by their names, so only PostgreSQL's link is followed: `initdb` is
 * beside the real file.
 */
function describe(file: string, kind: ServiceKind): Promise<InstalledServer | null> {
  const program = kind === 'postgres' ? (realPath(file) ?? file) : file;
  const query = async (): Promise<InstalledServer | null> => {
    const stdout = await outputOf(program, '--version');
    const withoutPath = stdout.replace(program, '');
    const version = /\d+\.\d+(?:\.\d+)?|\d+(?=beta|rc|devel)/.exec(withoutPath)?.[0];
    if (version === undefined) {
      described.delete(program);
      return null;
    }
    const product = /Valkey|MariaDB/.exec(stdout)?.[0] ?? SERVICE_TYPES[kind].title;
    const locales = kind === 'postgres' ? await installedLocales() : [];
    return { program, version, product, locales };
  };

  const description = described.get(program) ?? query();
  described.set(program, description);
  return description;
}

async function installedLocales(): Promise<string[]> {
  const names = process.platform === 'linux' ? await outputOf('locale', '-a') : '';
  return names.split('\n').map((name) => name.replace(/\.utf8$/, '.UTF-8'));
}

/** Returns '' if the program fails. */
async function outputOf(program: string, option: string): Promise<string> {
  const { stdout } = await promisify(execFile)(program, [option], {
    timeout: VERSION_MS_MAX,
  }).catch(() => ({ stdout: '' }));
  return stdout;
}

function isSameProduct({ product }: InstalledServer, image: string): boolean {
  const fork = (name: string): string | undefined => /valkey|mariadb/.exec(name)?.[0];
  return fork(image) === fork(product.toLowerCase());
}

/** Reads tags such as `16-alpine`, `pg16` and `2.14-pg16`. Returns null for `latest`. */
function majorVersion(image: string): number | null {
  const tag = /:([^/@]*)(?:@.*)?$/.exec(image)?.[1] ?? '';
  const digits = (/pg(\d+)/.exec(tag) ?? /^v?(\d+)/.exec(tag))?.[1];
  return digits === undefined ? null : Number(digits);
}
