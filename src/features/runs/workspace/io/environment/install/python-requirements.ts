/**
 * Reads the requirements that Python manifests and lock files declare, as PEP 508 strings such as
 * `requests>=2,<3`.
 */
import { posix } from 'node:path';
import { table } from './files.ts';

export const PYTHON_MANIFEST: RegExp =
  /(^|\/)(pyproject\.toml|setup\.(py|cfg)|(uv|poetry|pdm)\.lock|([^/]*[-_])?requirements([-_.][^/]*)?\.txt|requirements\/[^/]+\.txt)$/;

/**
 * The name of the group that every installation needs. The other groups are extras, development
 * groups and lock file pins.
 */
export const REQUIRED = '';

/**
 * Returns the requirements of a file, by the name of their group. Throws when a TOML file is not
 * valid.
 */
export async function parseRequirements(
  path: string,
  text: string,
): Promise<Map<string, string[]>> {
  const name = posix.basename(path);
  if (name.endsWith('.txt')) {
    return new Map([[name === 'requirements.txt' ? REQUIRED : name, requirementLines(text)]]);
  }
  if (name === 'setup.cfg') {
    return new Map([
      [
        REQUIRED,
        requirementLines(/^install_requires\s*=(.*(?:\n[ \t].*)*)/m.exec(text)?.[1] ?? ''),
      ],
    ]);
  }
  if (name === 'setup.py') {
    const list =
      /install_requires\s*=\s*\[((?:"[^"\n]*"|'[^'\n]*'|[^\]"'])*)\]/.exec(text)?.[1] ?? '';
    return new Map([
      [
        REQUIRED,
        [...list.matchAll(/"([^"\n]*)"|'([^'\n]*)'/g)].map((match) => match[1] ?? match[2]!),
      ],
    ]);
  }
  const toml = table((await import('smol-toml')).parse(text));
  if (name.endsWith('.lock')) {
    // Each pinned version is a group of its own, since a lock file also covers packages that this
    // environment does not have.
    const pins = new Map<string, string[]>();
    for (const { name: pinned, version, source } of [toml.package].flat().map(table)) {
      if (
        typeof pinned === 'string' &&
        typeof version === 'string' &&
        (source === undefined || 'registry' in table(source))
      )
      // If a package is locked in several versions, the right version depends on the platform or
      // Python version, so pin none.
      {
        pins.set(pinned, pins.has(pinned) ? [] : [`${pinned}==${version}`]);
      }
    }
    return pins;
  }
  const project = table(toml.project);
  const poetry = table(table(toml.tool).poetry);
  const groups = {
    ...table(project['optional-dependencies']),
    ...table(toml['dependency-groups']),
  };
  return new Map([
    ...Object.entries(groups).map(([group, list]): [string, string[]] => [group, strings(list)]),
    ...Object.entries(table(poetry.group)).map(([group, each]): [string, string[]] => [
      group,
      fromPoetry(table(each).dependencies),
    ]),
    [REQUIRED, [...strings(project.dependencies), ...fromPoetry(poetry.dependencies)]],
  ]);
}

const strings = (list: unknown): string[] =>
  Array.isArray(list) ? list.filter((each) => typeof each === 'string') : [];

/** Returns the requirement lines of a requirements file, without options, includes and paths. */
function requirementLines(text: string): string[] {
  return text
    .split('\n')
    .map((line) => line.replace(/(^|\s)(#|--hash).*|\\$/, '').trim())
    .filter((line) => /^[A-Za-z\d]/.test(line));
}

/**
 * Converts Poetry's dependency table. For example, `^1.2` becomes `>=1.2,<2`, and `~1.2` becomes
 * `>=1.2,<1.3`.
 */
function fromPoetry(dependencies: unknown): string[] {
  return Object.entries(table(dependencies)).flatMap(([name, spec]) => {
    const version = typeof spec === 'string' ? spec : table(spec).version;
    if (name === 'python' || typeof version !== 'string' || table(spec).optional === true) {
      return [];
    }
    const [, operator, number] = /^([\^~]?)(\d[\d.]*)$/.exec(version) ?? [];
    if (number === undefined) return name + (/^[<>=!~]/.test(version) ? version : '');
    if (operator === '') return `${name}==${number}`;
    const parts = number.split('.').map(Number);
    const fixed =
      operator === '~'
        ? Math.min(1, parts.length - 1)
        : parts.findIndex((part, at) => part > 0 || at === parts.length - 1);
    return `${name}>=${number},<${[...parts.slice(0, fixed), parts[fixed]! + 1].join('.')}`;
  });
}
