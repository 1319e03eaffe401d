/**
 * Compares two versions of a manifest (such as package.json) or lock file by content. Screening
 * needs to know whether dependencies or the settings of checks changed, whereas a new version
 * number or description needs no review.
 */
import { parse as parseToml } from 'smol-toml';
import type { CheckUse } from './check-scripts.ts';
import { baseName } from './file-roles.ts';
import { runsTool } from './tool-config.ts';

/**
 * The text of a file before and after a change. It is '' if the file does not exist, and null if it
 * cannot be read.
 */
export interface Versions {
  readonly before: string | null;
  readonly after: string | null;
}

/** The names of the entries that differ, such as `devDependencies.vitest` or `scripts.test`. */
export interface ManifestChanges {
  readonly dependencies: readonly string[];
  readonly checks: readonly string[];
}

type Table = Readonly<Record<string, unknown>>;
/** The entries of one version of a manifest that affect dependencies or checks, by name. */
type Entries = { readonly dependencies: Table; readonly checks: Table };

/**
 * Returns the entries that changed. Never throws. `use` describes what the checks run: `files` are
 * their script files, `scripts` their package.json scripts, and `words` the words in their
 * commands, which show what tools run. If `use` is null, every script and tool is assumed to run.
 */
export function manifestChanges(
  path: string,
  { before, after }: Versions,
  use: CheckUse | null,
): ManifestChanges {
  const old = relevantEntries(path, before, use);
  const next = relevantEntries(path, after, use);
  if (!old || !next) return { dependencies: ['cannot be parsed'], checks: ['cannot be parsed'] };
  return {
    dependencies: differences(old.dependencies, next.dependencies),
    checks: differences(old.checks, next.checks),
  };
}

/**
 * Whether a lock file changed in more than the versions of the project's own packages. Never
 * throws.
 */
export function changesLockedPackages(path: string, { before, after }: Versions): boolean {
  if (before === null || after === null) return true;
  try {
    return stableJson(lockedPackages(path, before)) !== stableJson(lockedPackages(path, after));
  } catch {
    return true;
  }
}

/**
 * Returns the content of a lock file without the versions of the project's own packages. Only the
 * formats of npm, Cargo and uv are parsed, and others are returned as text.
 */
function lockedPackages(path: string, text: string): unknown {
  const name = baseName(path).toLowerCase();
  if (/^(package-lock|npm-shrinkwrap)\.json$/.test(name)) {
    const lock = asTable(JSON.parse(text));
    const packages = mapValues(lock.packages, (entry, location) =>
      location.includes('node_modules/') ? entry : without(entry, 'version'),
    );
    return { ...without(lock, 'version'), packages };
  }
  if (name !== 'cargo.lock' && name !== 'uv.lock') return text;

  const lock = parseToml(text);
  const isOwn = ({ source }: Table): boolean =>
    source === undefined || 'editable' in asTable(source) || 'virtual' in asTable(source);
  const packages = [lock.package]
    .flat()
    .map((entry) => (isOwn(asTable(entry)) ? without(entry, 'version') : entry));
  return { ...lock, package: packages };
}

/** Returns null if the manifest cannot be read or parsed. */
function relevantEntries(path: string, text: string | null, use: CheckUse | null): Entries | null {
  if (text === null) return null;
  if (text === '') return { dependencies: {}, checks: {} };

  const content = text.replace(/^\uFEFF/, '');
  try {
    switch (baseName(path).toLowerCase()) {
      case 'package.json':
        return packageJson(asTable(JSON.parse(content)), path, use);
      case 'composer.json': {
        const composer = asTable(JSON.parse(content));
        return {
          dependencies: pick(composer, 'require', 'require-dev', 'repositories'),
          checks: pick(composer, 'scripts'),
        };
      }
      case 'pyproject.toml':
        return pyproject(parseToml(content), use);
      case 'cargo.toml':
        return cargoToml(parseToml(content), use);
      case 'setup.cfg':
      case 'tox.ini':
        return setupCfg(content, use);
      case 'setup.py':
        return setupPy(content, use?.files.has(path) ?? true);
      case 'go.mod':
        return {
          dependencies: lines(
            content.replaceAll(/\/\/.*|^(module|go|toolchain)\s.*|^require\b|[()]/gm, ''),
          ),
          checks: {},
        };
      default:
        return { dependencies: lines(content.replaceAll(/(^|[ \t])#.*/gm, '')), checks: {} };
    }
  } catch {
    return null;
  }
}

const NPM_DEPENDENCIES =
  'dependencies devDependencies optionalDependencies peerDependencies peerDependenciesMeta overrides resolutions pnpm workspaces packageManager';
const INSTALL_SCRIPTS = ['preinstall', 'install', 'postinstall', 'prepare'];
/**
 * Maps sections of package.json to the tool that reads them. Null means that the section always
 * counts, because a check may load it without naming its tool.
 */
const NPM_SECTIONS = new Map<string, string | null>([
  ...['jest', 'ava', 'mocha', 'tap', 'babel', 'wireit', 'config', 'ts-node', 'nx'].map(
    (name) => [name, null] as const,
  ),
  ...['eslintConfig', 'eslintIgnore', 'standard', 'xo'].map((name) => [name, 'eslint'] as const),
  ['c8', 'coverage'],
  ['nyc', 'coverage'],
]);
/**
 * npm's own fields in package.json. They never count as tool settings. Any other section does if
 * its name occurs in a check command.
 */
const NPM_FIELDS =
  /^(scripts|exports|imports|files|bin|browser|directories|engines|repository|bugs|author|contributors|keywords|funding|man|os|cpu|workspaces|pnpm|overrides|dependencies)$/;

function packageJson(manifest: Table, path: string, use: CheckUse | null): Entries {
  const words = use?.words ?? null;
  const scripts =
    use === null ? Object.keys(asTable(manifest.scripts)) : [...(use.scripts.get(path) ?? [])];
  const sections = Object.keys(manifest).filter((name) => {
    const tool = NPM_SECTIONS.get(name);
    if (tool !== undefined) return tool === null || runsTool(words, tool);
    if (name === 'prettier') return runsTool(words, name);
    return (
      typeof manifest[name] === 'object' && !NPM_FIELDS.test(name) && words?.has(name) === true
    );
  });

  return {
    dependencies: {
      ...pick(manifest, ...NPM_DEPENDENCIES.split(' ')),
      scripts: pick(manifest.scripts, ...INSTALL_SCRIPTS),
    },
    checks: { ...pick(manifest, ...sections), scripts: pick(manifest.scripts, ...scripts) },
  };
}

/**
 * Whether a section of Python settings, such as `mypy` or `coverage:run`, configures a tool that
 * the checks run.
 */
function configuresCheck(section: string, use: CheckUse | null): boolean {
  const [, name = ''] = /^(?:tool:)?([a-z\d]*)/.exec(section.toLowerCase()) ?? [];
  // These sections configure packaging, not checks.
  if (/^(metadata|options|setuptools|flit|poetry|uv|bdist|egg|bumpversion)$/.test(name)) {
    return false;
  }
  if (name === 'pytest') return true;

  const words = use?.words ?? null;
  if (name === 'coverage') return runsTool(words, 'python-coverage');
  return runsTool(words, name === 'testenv' ? 'tox' : name);
}

function pyproject(manifest: Table, use: CheckUse | null): Entries {
  const tool = asTable(manifest.tool);
  return {
    dependencies: {
      ...pick(manifest, 'dependency-groups'),
      project: pick(manifest.project, 'dependencies', 'optional-dependencies'),
      'build-system': pick(manifest['build-system'], 'requires'),
      'tool.poetry': pick(tool.poetry, 'dependencies', 'dev-dependencies', 'group', 'source'),
      'tool.pdm': pick(tool.pdm, 'dev-dependencies', 'source'),
      'tool.uv': tool.uv,
    },
    checks: {
      tool: pick(tool, ...Object.keys(tool).filter((name) => configuresCheck(name, use))),
      'project.entry-points': pick(asTable(manifest.project)['entry-points'], 'pytest11'),
    },
  };
}

function cargoToml(manifest: Table, use: CheckUse | null): Entries {
  const workspace = asTable(manifest.workspace);
  // Ignore the version of a path dependency, which changes with each release of the workspace.
  const external = (section: unknown): Table =>
    mapValues(section, (spec) => ('path' in asTable(spec) ? without(spec, 'version') : spec));
  const lints = runsTool(use?.words ?? null, 'rust-lints') ? ['lints'] : [];
  const sections = pick(manifest, 'dependencies', 'dev-dependencies', 'build-dependencies');

  return {
    dependencies: {
      ...mapValues(sections, external),
      ...pick(manifest, 'target', 'patch', 'replace'),
      'workspace.dependencies': external(workspace.dependencies),
    },
    checks: {
      ...pick(manifest, 'test', ...lints),
      lib: pick(manifest.lib, 'test', 'doctest', 'harness'),
      package: pick(manifest.package, 'autotests', 'build'),
      features: pick(manifest.features, 'default'),
      profile: pick(manifest.profile, 'test', 'dev'),
      workspace: pick(workspace, 'members', 'default-members', 'exclude', ...lints),
    },
  };
}

function setupCfg(text: string, use: CheckUse | null): Entries {
  const sections: Record<string, string> = Object.fromEntries(
    text.split(/^\[/m).map((part) => [part.slice(0, Math.max(0, part.indexOf(']'))), part.trim()]),
  );
  const requirements = sections.options
    ?.match(/^\w+_requires?\s*=.*(\r?\n[ \t].*)*/gm)
    ?.filter((entry) => !entry.startsWith('python_'));
  const tools = Object.keys(sections).filter((name) => name !== '' && configuresCheck(name, use));

  return {
    dependencies: { ...pick(sections, 'options.extras_require'), options: requirements },
    checks: pick(sections, ...tools),
  };
}

/**
 * setup.py is a program and cannot be parsed reliably, so every line that is not obviously metadata
 * counts as a dependency. If a check runs the file (`isRun`), these lines also count as check
 * settings.
 */
function setupPy(text: string, isRun: boolean): Entries {
  const metadata =
    /^[ \t]*(#|(_*version_*|name|description|author\w*|maintainer\w*|url|license|keywords|python_requires)\s*=|["'][^"'\n]* :: ).*/gim;
  const rest = lines(text.replaceAll(metadata, ''));
  return { dependencies: rest, checks: isRun ? rest : {} };
}

/** Returns the names of the entries that differ, down to the second level. */
function differences(before: Table, after: Table, prefix = ''): string[] {
  const names = new Set([...Object.keys(before), ...Object.keys(after)]);
  return [...names].toSorted().flatMap((name) => {
    const old = Object.hasOwn(before, name) ? before[name] : undefined;
    const next = Object.hasOwn(after, name) ? after[name] : undefined;
    if (stableJson(old) === stableJson(next)) return [];

    const areTables = [old, next].every((value) => value === undefined || isTable(value));
    if (prefix === '' && areTables) return differences(asTable(old), asTable(next), `${name}.`);
    return [prefix + name];
  });
}

/** Serializes a value as JSON with sorted keys. */
function stableJson(value: unknown): string | undefined {
  return JSON.stringify(value, (_, part: unknown) => {
    if (!isTable(part)) return part;
    return Object.fromEntries(Object.entries(part).toSorted(([a], [b]) => (a < b ? -1 : 1)));
  });
}

const isTable = (value: unknown): value is Table =>
  typeof value === 'object' && value !== null && !Array.isArray(value);

const asTable = (value: unknown): Table => (isTable(value) ? value : {});

const pick = (value: unknown, ...names: readonly string[]): Table =>
  Object.fromEntries(Object.entries(asTable(value)).filter(([name]) => names.includes(name)));

const without = (value: unknown, name: string): Table =>
  Object.fromEntries(Object.entries(asTable(value)).filter(([other]) => other !== name));

const mapValues = (value: unknown, map: (item: unknown, name: string) => unknown): Table =>
  Object.fromEntries(Object.entries(asTable(value)).map(([name, item]) => [name, map(item, name)]));

/**
 * Turns text into a table whose keys are its non-blank lines, so that two versions can be compared
 * like parsed manifests.
 */
function lines(text: string): Table {
  const normalized = text.split('\n').map((line) => line.trim().replaceAll(/\s+/g, ' '));
  return Object.fromEntries(normalized.filter((line) => line !== '').map((line) => [line, true]));
}
