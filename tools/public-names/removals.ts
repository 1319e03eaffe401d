/**
 * Finds the public names that were removed without notice: a release's manual taught them, and the
 * changelog does not name them.
 */
import { execFileSync } from 'node:child_process';
import { NAMES_FILE, parseNames } from './list.ts';

const BLOCK = /^```.*?^```/gms;
const INLINE = /`[^`\n]+`/g;

/** What a release offered and documented. */
export interface Release {
  /** The lines of its snapshot. */
  readonly names: readonly string[];
  /** The text of its guides and reference pages, by path. */
  readonly pages: Readonly<Record<string, string>>;
  readonly changelog: string;
}

/**
 * The lines of the release's snapshot that are not in `offered`, although they need a line in
 * `changelog` and have none.
 */
export function findUnannouncedRemovals(
  release: Release,
  offered: readonly string[],
  changelog: string,
): string[] {
  const entry = newestEntry(changelog);
  // The release's own entry describes the changes before it.
  const isNew = entry.split('\n')[0] !== newestEntry(release.changelog).split('\n')[0];
  const announced = isNew
    ? withPlainPaths([...(entry.match(BLOCK) ?? []), ...(entry.match(INLINE) ?? [])].join('\n'))
    : '';

  const kept = new Set(offered);
  const isTaught = taughtBy(release);
  return release.names.filter(
    (line) => !kept.has(line) && isTaught(line) && !shows(announced, ownName(line)),
  );
}

/** Reads a release from the git history, without checking it out. */
export function readRelease(commit: string): Release {
  const git = (...args: string[]): string =>
    execFileSync('git', args, { encoding: 'utf8', maxBuffer: 2 ** 26 });
  const read = (path: string): string => git('show', `${commit}:${path}`);
  const paths = git('ls-tree', '--name-only', commit, 'docs/guides/', 'docs/reference/')
    .trim()
    .split('\n');
  return {
    names: parseNames(read(NAMES_FILE)),
    pages: Object.fromEntries(paths.map((path) => [path, read(path)])),
    changelog: read('CHANGELOG.md'),
  };
}

/**
 * A command, flag or route is taught if its generated page lists it. Any other name is taught if a
 * hand-written page imports it or has it in backticks. A name that the manual calls deprecated is
 * not taught.
 */
function taughtBy({ pages }: Release): (line: string) => boolean {
  const reference = (name: string): string => pages[`docs/reference/${name}.md`] ?? '';
  const written = Object.values(pages).filter((page) => !page.includes('<!-- Generated'));
  const code = written
    .flatMap((page) => [
      ...(page.match(/^import [^;]*/gm) ?? []),
      ...(page.replaceAll(BLOCK, '').match(INLINE) ?? []),
    ])
    .join('\n');
  const deprecated = reference('api').split('\n## Deprecated\n')[1] ?? '';
  const routes = withPlainPaths(reference('http-routes'));
  const commands = reference('cli').split('\n### skein ').slice(1);

  return (line) => {
    const [kind, parent, child] = line.split(' ');
    const name = ownName(line);
    if (kind === 'route') return routes.includes(`\`${parent} ${name}\``);
    if (kind !== 'command' && kind !== 'flag') return shows(code, name) && !shows(deprecated, name);

    const section = commands.find((text) => text.startsWith(`${parent}\n`));
    if (section === undefined || child === undefined) return section !== undefined;
    // A command lists them in a table or a list, and only names the flags that it shares.
    const usages =
      section.match(/^[|-] `(?:-\w, )?[\w-]+(?=[^`]*`(?: \||:) (?!Deprecated))/gm) ?? [];
    const shared = section.match(/(?<=^- .*\]\(#[\w-]+\): ).*/gm) ?? [];
    return shows([...usages, ...shared].join('\n'), name);
  };
}

/** The part of a line that a changelog would name, such as `--key` of `flag halt --key VALUE`. */
function ownName(line: string): string {
  const [, parent = '', child = parent] = line.split(' ');
  return withPlainPaths(child);
}

function newestEntry(changelog: string): string {
  return changelog.split(/^## /m)[1] ?? '';
}

function withPlainPaths(text: string): string {
  return text.replaceAll(/\{\w+\}/g, '{}').replaceAll('/api/v1', '');
}

/** Whether the text has the name as a whole word, or as a whole path. */
function shows(text: string, name: string): boolean {
  const escaped = name.replaceAll(/[.{}]/g, String.raw`\$&`);
  return new RegExp(String.raw`(?<![\w/}-])${escaped}(?![\w/-])`).test(text);
}
