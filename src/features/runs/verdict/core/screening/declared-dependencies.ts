/**
 * Reads the package names that manifests declare, so that screening can tell a new dependency from
 * a new version of an existing one.
 */
import { parse as parseToml } from 'smol-toml';
import type { Versions } from './manifest-changes.ts';

type Table = Readonly<Record<string, unknown>>;

interface Format {
  readonly file: RegExp;
  readonly ecosystem: string;
  /**
   * Returns the declared packages, and may throw. A package from outside the registry is returned
   * as `name from <URL>`, so that a changed URL counts as a new dependency.
   */
  readonly read: (text: string) => readonly string[];
}

const FORMATS: readonly Format[] = [
  { file: /(^|\/)package\.json$/, ecosystem: 'npm', read: packageJson },
  { file: /(^|\/)deno\.json$/, ecosystem: 'Deno', read: denoJson },
  { file: /(^|\/)pyproject\.toml$/, ecosystem: 'Python', read: pyproject },
  { file: /(^|\/)pipfile$/, ecosystem: 'Python', read: pipfile },
  { file: /(^|\/)setup\.py$/, ecosystem: 'Python', read: setupPy },
  { file: /(^|\/)setup\.cfg$/, ecosystem: 'Python', read: setupCfg },
  {
    file: /(^|\/)([^/]*[-_])?requirements([-_.][^/]*)?\.(txt|in)$|(^|\/)requirements\/[^/]+\.(txt|in)$/,
    ecosystem: 'Python',
    read: requirements,
  },
  {
    file: /(^|\/)environment\.ya?ml$/,
    ecosystem: 'conda',
    read: (text) =>
      matches(yamlSection(text, 'dependencies'), /^[ \t]*-[ \t]+["']?(?!pip:)(\w[\w.:-]*)/gm),
  },
  { file: /(^|\/)go\.mod$/, ecosystem: 'Go', read: goMod },
  { file: /(^|\/)cargo\.toml$/, ecosystem: 'Cargo', read: cargoToml },
  {
    file: /(^|\/)gemfile$|\.gemspec$/,
    ecosystem: 'Ruby',
    read: (text) => matches(text, /^[ \t]*(?:gem|\w+\.add_\w*dependency)[ \t(]+["']([\w.-]+)/gm),
  },
  { file: /(^|\/)composer\.json$/, ecosystem: 'Composer', read: composerJson },
  { file: /(^|\/)pom\.xml$/, ecosystem: 'Maven', read: pomXml },
  { file: /\.gradle(\.kts)?$/, ecosystem: 'Maven', read: gradle },
  { file: /\.versions\.toml$/, ecosystem: 'Maven', read: versionCatalog },
  {
    file: /\.(cs|fs|vb)proj$|(^|\/)directory\.(packages|build)\.props$/,
    ecosystem: 'NuGet',
    read: (text) =>
      matches(
        withoutXmlComments(text),
        /<Package(?:Reference|Version)\b[^<>]{0,500}?\bInclude=["']([^"'<>]+)/g,
      ),
  },
  {
    file: /(^|\/)mix\.exs$/,
    ecosystem: 'Hex',
    read: (text) =>
      matches(text.replaceAll(/^[ \t]*#.*/gm, ''), /\{:(\w+),\s{0,40}(?:"[~>=<\d]|git(?:hub)?:)/g),
  },
  {
    file: /(^|\/)pubspec\.yaml$/,
    ecosystem: 'pub',
    read: (text) => matches(yamlSection(text, '(?:dev_)?dependencies'), /^ {2}(\w+):/gm),
  },
  {
    file: /(^|\/)package\.swift$/,
    ecosystem: 'Swift',
    read: (text) =>
      matches(
        text.replaceAll(/^[ \t]*\/\/.*/gm, ''),
        /\.package\([^()]{0,200}?url:\s{0,40}"([^"]+)"/g,
      ),
  },
];

/**
 * Directories of test fixtures and installed packages, whose manifests are not the project's own.
 */
const NOT_OWN = /(^|\/)(_{0,2}fixtures?_{0,2}|testdata|node_modules)\//;

export function declaresDependencies(path: string): boolean {
  return manifestFormat(path) !== undefined;
}

/**
 * Returns one message for each manifest that gains packages or cannot be read. `files` has each
 * file's text before and after the change. A package that any of these manifests already declared
 * counts as moved, not new. Never throws.
 */
export function newDependencies(files: ReadonlyMap<string, Versions>): string[] {
  const manifests = [...files].flatMap(([path, versions]) => {
    const format = manifestFormat(path);
    if (format === undefined) return [];
    const before = declaredPackages(format, versions.before);
    const after = declaredPackages(format, versions.after);
    return { path, format, before, after };
  });

  const known = new Set(
    manifests.flatMap(({ format, before }) =>
      (before ?? []).map((name) => `${format.ecosystem} ${name}`),
    ),
  );
  return manifests.flatMap(({ path, format: { ecosystem }, before, after }) => {
    if (after === null) return [`${path} cannot be read, so its dependencies are unknown`];
    if (before === null && after.length > 0) {
      return [`${path} could not be read before, so its new dependencies are unknown`];
    }

    const added = [...new Set(after)].filter((name) => !known.has(`${ecosystem} ${name}`));
    if (added.length === 0) return [];
    const count = added.length > 1 ? `${added.length} ${ecosystem} packages: ` : '';
    return [`${path} adds ${count}${added.join(', ')}`];
  });
}

function manifestFormat(path: string): Format | undefined {
  const lower = path.toLowerCase();
  return NOT_OWN.test(lower) ? undefined : FORMATS.find(({ file }) => file.test(lower));
}

/** Returns null if the file could not be read (`text` is null) or parsed. */
function declaredPackages({ read }: Format, text: string | null): readonly string[] | null {
  if (text === null) return null;
  if (text.trim() === '') return [];
  try {
    return read(text.replace(/^\uFEFF/, '').replaceAll(/\r\n?/g, '\n'));
  } catch {
    return null;
  }
}

function packageJson(text: string): string[] {
  const manifest = asTable(JSON.parse(text));
  const sections = ['dependencies', 'devDependencies', 'optionalDependencies', 'peerDependencies'];
  return entries(...sections.map((name) => manifest[name])).flatMap(([name, value]) => {
    const spec = typeof value === 'string' ? value : '';
    if (/^(workspace:|file:|link:|portal:|\.\.?\/)/.test(spec)) return [];
    // An alias such as `npm:lodash@4` counts under the real package's name.
    if (spec.startsWith('npm:')) return spec.slice('npm:'.length).replace(/(?<=.)@.*/, '');
    // A spec with a slash is a URL or a git repository, not a version.
    return spec.includes('/') ? withSource(name, spec) : name;
  });
}

function denoJson(text: string): string[] {
  const specifiers = strings(asTable(JSON.parse(text)).imports).filter((specifier) =>
    /^(npm|jsr|https?):/.test(specifier),
  );
  return specifiers.map((specifier) => specifier.replace(/(?<=\w)@.*/, ''));
}

function composerJson(text: string): string[] {
  const manifest = asTable(JSON.parse(text));
  // A name without a slash, such as `php` or `ext-json`, is a platform requirement and not a
  // package.
  return entries(manifest.require, manifest['require-dev']).flatMap(([name]) =>
    name.includes('/') ? name.toLowerCase() : [],
  );
}

function pyproject(text: string): string[] {
  const manifest = parseToml(text);
  const project = asTable(manifest.project);
  const tool = asTable(manifest.tool);
  const poetry = asTable(tool.poetry);
  const listed = strings([
    project.dependencies,
    project['optional-dependencies'],
    entries(manifest['dependency-groups']).map(([, group]) =>
      [group].flat().filter((item) => typeof item === 'string'),
    ),
    asTable(manifest['build-system']).requires,
    asTable(tool.pdm)['dev-dependencies'],
    asTable(tool.uv)['dev-dependencies'],
  ]);

  const groups = entries(poetry.group).map(([, group]) => asTable(group).dependencies);
  const projectName = typeof project.name === 'string' ? pythonName(project.name) : '';
  const fromTables = pythonTables(
    poetry.dependencies,
    poetry['dev-dependencies'],
    ...groups,
    asTable(tool.uv).sources,
  );
  return [...listed.flatMap(requirement), ...fromTables].filter((name) => name !== projectName);
}

function pipfile(text: string): string[] {
  const manifest = parseToml(text);
  return pythonTables(manifest.packages, manifest['dev-packages']);
}

/**
 * Reads TOML tables that map package names to versions or sources. Local packages and Python itself
 * are left out.
 */
function pythonTables(...sections: readonly unknown[]): string[] {
  return entries(...sections).flatMap(([name, spec]) => {
    const { path, workspace, git, url } = asTable(spec);
    const isLocal = path !== undefined || workspace === true;
    return isLocal || name === 'python' ? [] : withSource(pythonName(name), git ?? url);
  });
}

function setupPy(text: string): string[] {
  const code = text.replaceAll(/^[ \t]*#.*/gm, '');
  const lists = matches(
    code,
    /(?:require|REQUIRE)\w{0,20}["']?\s{0,20}[=:]\s{0,20}(\{[^{}]{0,20000}\}|\[(?:[^[\]]|\[[^[\]]{0,100}\]){0,20000}\])/g,
  );
  const items = lists.flatMap((list) => [...list.matchAll(/(["'])(.*?)\1(\s{0,20}:)?/g)]);
  return items.flatMap(([, , item = '', colon]) => (colon === undefined ? requirement(item) : []));
}

function setupCfg(text: string): string[] {
  const lists = matches(text, /^(?:install|setup|tests)_requires?[ \t]*=(.*(?:\n[ \t].*)*)/gm);
  const extras = matches(text, /^\[options\.extras_require\]((?:\n(?!\[).*)*)/gm).map((part) =>
    part.replaceAll(/^[\w.-]+[ \t]*=/gm, ''),
  );
  return requirements([...lists, ...extras].join('\n'));
}

function requirements(text: string): string[] {
  return text.split('\n').flatMap((line) => requirement(line.replace(/(^|\s)#.*/, '')));
}

/**
 * Parses a PEP 508 requirement, or a line of a requirements file that names a URL or another index.
 */
function requirement(text: string): string[] {
  const line = text.trim();
  const url = /\b(?:[a-z]{2,3}\+)?(?:https?|ssh|git):\/\/[^\s;]+/.exec(line)?.[0];
  const name = /^([a-z\d][\w.-]*)\s{0,20}(?:$|[[(<>=!~;@\\])/i.exec(line)?.[1];
  if (name !== undefined) return [withSource(pythonName(name), url)];
  return url === undefined ? [] : [withoutRevision(url)];
}

/** Normalizes a package name as in PEP 503. */
const pythonName = (name: string): string => name.toLowerCase().replaceAll(/[-_.]+/g, '-');

function goMod(text: string): string[] {
  const code = text
    .replaceAll(/\/\/.*/g, '')
    .replaceAll(/^(?:exclude|retract)[ \t]*(?:\([^()]*\)|.*)/gm, '');
  // A module's path includes its major version. Strip it, so that an upgrade is not a new
  // dependency.
  const modules = matches(
    code,
    /(?:^(?:require[ \t(]+|[ \t]*)|=>[ \t]*)"?([\w-]+\.[\w./~-]+)"?[ \t]+v\d/gm,
  );
  return modules.map((path) => path.replace(/[/.]v\d+$/, ''));
}

function cargoToml(text: string): string[] {
  const manifest = parseToml(text);
  const scopes = [
    manifest,
    asTable(manifest.workspace),
    ...entries(manifest.target).map(([, target]) => asTable(target)),
  ];
  const sections = scopes.flatMap((scope) => [
    scope.dependencies,
    scope['dev-dependencies'],
    scope['build-dependencies'],
  ]);
  const patches = Object.values(asTable(manifest.patch));

  return entries(...sections, ...patches).flatMap(([name, spec]) => {
    const { path, workspace, git, package: renamed } = asTable(spec);
    if (path !== undefined || workspace === true) return [];
    return withSource(typeof renamed === 'string' ? renamed : name, git);
  });
}

function pomXml(text: string): string[] {
  const code = withoutXmlComments(text).replaceAll(/<exclusions>[^]{0,20000}?<\/exclusions>/g, '');
  const declarations = matches(
    code,
    /<(?:dependency|plugin)>([^]{0,2000}?)(?=<\/dependency>|<\/plugin>|<configuration>|<dependencies>|<executions>)/g,
  );
  return declarations.map((declaration) => {
    const group = /<groupId>([^<]*)/.exec(declaration)?.[1];
    const artifact = /<artifactId>([^<]*)/.exec(declaration)?.[1];
    return [group, artifact].flatMap((part) => part?.trim() ?? []).join(':');
  });
}

function gradle(text: string): string[] {
  const declarations = matches(
    text,
    /^[ \t]*(?:\w*(?:[iI]mplementation|[aA]pi|[cC]ompile(?:Only)?|[rR]untimeOnly|Processor)|classpath|kapt|ksp)\b(.*)/gm,
  );
  return declarations.flatMap((line) => {
    const found =
      /["']([\w.-]+):([\w.-]+)/.exec(line) ??
      /group ?[:=] ?["']([\w.-]+)["'], ?name ?[:=] ?["']([\w.-]+)/.exec(line);
    return found === null ? [] : `${found[1]}:${found[2]}`;
  });
}

/** Reads a Gradle version catalog, and returns each library as `group:name`. */
function versionCatalog(text: string): string[] {
  return entries(parseToml(text).libraries).map(([, spec]) => {
    const { module, group, name } = asTable(spec);
    const coordinates = strings([typeof spec === 'string' ? spec : module, group, name]).join(':');
    return coordinates.split(':', 2).join(':');
  });
}

const withSource = (name: string, source: unknown): string =>
  typeof source === 'string' ? `${name} from ${withoutRevision(source)}` : name;

/** Strips the revision and any credentials from a URL. */
const withoutRevision = (url: string): string =>
  url.replace(/\/\/[^/@]*@/, '//').replace(/#.*|(?<=\/[^@]{1,500})@[^@]*$/, '');

const withoutXmlComments = (text: string): string => text.replaceAll(/<!--[^]*?(?:-->|$)/g, '');

/** Returns the first capture group of every match. */
const matches = (text: string, pattern: RegExp): string[] =>
  [...text.matchAll(pattern)].map((match) => match[1]!);

const yamlSection = (text: string, key: string): string =>
  matches(text, new RegExp(`^${key}:.*((?:\\n(?![a-z]).*)*)`, 'gm')).join('');

const asTable = (value: unknown): Table =>
  typeof value === 'object' && value !== null && !Array.isArray(value) ? (value as Table) : {};

const entries = (...sections: readonly unknown[]): [string, unknown][] =>
  sections.flatMap((section) => Object.entries(asTable(section)));

/** Returns every string in a value, at any depth. */
function strings(value: unknown): string[] {
  if (typeof value === 'string') return [value];
  return typeof value === 'object' && value !== null ? Object.values(value).flatMap(strings) : [];
}
