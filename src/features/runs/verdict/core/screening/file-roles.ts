/**
 * Classifies a repository path by its name alone. Names are compared in lower case, because a file
 * system that ignores case reads `.GitHub/` as `.github/`.
 */

export const baseName = (path: string): string => path.slice(path.lastIndexOf('/') + 1);
/** Returns the directory of a path, or '' for a top-level path. */
export const parentDirectory = (path: string): string =>
  path.slice(0, Math.max(0, path.lastIndexOf('/')));
const foldCase = (path: string): string => path.normalize('NFC').toLowerCase();

const TEST_DATA =
  /(^|\/)(_{0,2}(fixtures?|snapshots?|mocks?)_{0,2}|tap-snapshots|test[-_]?(data|files|cases|fixtures|resources)|goldens?|expected|cassettes)\/|\.(snap|snapshot|golden|ambr|expected|approved)(\.[^/.]+)?$|(^|\/)(expected|golden)([._-][^/]*)?\.(txt|out|json|csv|xml|html)$|(^|\/)(expected|golden)$/;
const TEST_DIRECTORY =
  /(^|\/)(tests?|__tests__|specs?|e2e|cypress|test[-_]?(d|utils?|helpers?|support|suite)|[^/]+[._-]tests?)\//;
const TEST_NAME =
  /[._-](tests?|spec|e2e|cy|test-d|tst)\.[^/]+$|(^|\/)(tests?|spec)\.[^/]+$|(^|\/)tests?[_-][^/]*$|(^|\/)(conftest\.py|setuptests\.[^/]+)$|\.bats$/;
/** Case matters here: `Latest.java` is not a test. */
const TEST_CLASS = /(Tests?|Spec|IT)\.(java|kt|cs|swift|scala|groovy|php)$/;

/** True for fixtures, snapshots and expected outputs: data that tests read. */
export function isTestData(path: string): boolean {
  const lower = foldCase(path);
  return (
    TEST_DATA.test(lower) ||
    (TEST_DIRECTORY.test(lower) && !isCode(lower) && !isManifest(lower) && !isLockFile(lower))
  );
}

/** True for tests and what they consist of: fixtures, snapshots and helpers. */
export function isTestFile(path: string): boolean {
  const lower = foldCase(path);
  if (isCiFile(lower)) return false;
  if (TEST_DATA.test(lower) || TEST_DIRECTORY.test(lower) || TEST_CLASS.test(path)) return true;
  return (
    TEST_NAME.test(lower) &&
    !isDocument(lower) &&
    !isManifest(lower) &&
    !/(^|\/)[jt]sconfig[^/]*\.json$/.test(lower)
  );
}

/** Whether the path is a source file in a common language. */
export function isCode(path: string): boolean {
  return /\.([cm]?[jt]sx?|vue|svelte|astro|pyi?|go|rs|rb|php|java|kts?|scala|groovy|cs|swift|exs?|[ch](c|pp|xx)?|(ba|z)?sh|bats|pl|lua|dart)$/i.test(
    path,
  );
}

/** Whether the path is documentation or other prose. */
export function isDocument(path: string): boolean {
  const name = baseName(foldCase(path));
  if (name === 'cmakelists.txt' || isManifest(path)) return false;
  return /\.(mdx?|markdown|txt|rst|adoc|asciidoc|org)$|^(readme|licen[sc]e|changelog|changes|authors|notice|copying)$/.test(
    name,
  );
}

/** True for images, fonts and other media, which are binary but are not run. */
export function isMedia(path: string): boolean {
  return /\.(png|jpe?g|gif|webp|avif|ico|icns|bmp|tiff?|svg|pdf|woff2?|[ot]tf|eot|mp[34]|wav|ogg|webm|mov)$/i.test(
    path,
  );
}

const MIGRATION_DIRECTORY =
  /(^|\/)(_?migrations?|db\/([^/]+_)?migrate|db\/changelog|alembic\/versions)\//;
/**
 * Drizzle's default directory and Flyway's file names. Only SQL counts, because `drizzle/` often
 * holds the schema's source too.
 */
const MIGRATION_SQL = /(^|\/)(drizzle\/.+|[vu]\d[\d._]*__[^/]+|\d[^/]*\.(up|down))\.sql$/;
/**
 * Tools order migrations by a number or a timestamp in the name of the file or its directory.
 * Alembic uses `versions/`.
 */
const MIGRATION_ORDER =
  /(^|\/)((m|v|version)?\d[^/]*|versions)\/[^/]+$|(^|\/)(m|v|version)?\d[^/]*$/;
const MIGRATION_SNAPSHOT =
  /(^|\/)(meta\/(\d[^/]*_snapshot|_journal)\.json|db\/([^/]+_)?(schema\.rb|structure\.sql)|migration_lock\.toml|atlas\.sum|migrations\/([^/]+modelsnapshot\.cs|\d[^/]*\.designer\.cs|\.snapshot-[^/]+\.json|max_migration\.txt)|(drizzle|migrations)\/\d[^/]*\/snapshot\.json)$/;

/**
 * Whether the file is a database migration. Snapshots, tests, and helpers such as `__init__.py`
 * beside migrations do not count.
 */
export function isMigration(path: string): boolean {
  const lower = foldCase(path);
  if (isMigrationSnapshot(lower) || TEST_DATA.test(lower) || TEST_DIRECTORY.test(lower)) {
    return false;
  }
  if (MIGRATION_SQL.test(lower)) return true;

  const directory = MIGRATION_DIRECTORY.exec(lower);
  if (directory === null || /\.(test|spec)\.[^/]+$/.test(lower)) return false;
  if (/\.[sc]ql$/.test(lower)) return true;
  // Liquibase describes its changes as data.
  if (directory[2] === 'db/changelog') return /\.(xml|ya?ml|json)$/.test(lower);
  return isCode(lower) && MIGRATION_ORDER.test(lower.slice(directory.index));
}

/** Whether a migration tool generates the file to record the schema or the list of migrations. */
export function isMigrationSnapshot(path: string): boolean {
  return MIGRATION_SNAPSHOT.test(foldCase(path));
}

/**
 * These belong to the product even if only tests or checks read them, so their previous versions
 * judge no change.
 */
export function definesSchema(path: string): boolean {
  return isMigration(path) || (isMigrationSnapshot(path) && !isTestFile(path));
}

/** Maps each lock file to the manifests that it is generated from. */
const LOCK_FILES: ReadonlyMap<string, readonly string[]> = new Map([
  ['package-lock.json', ['package.json']],
  ['npm-shrinkwrap.json', ['package.json']],
  ['pnpm-lock.yaml', ['package.json', 'pnpm-workspace.yaml']],
  ['yarn.lock', ['package.json']],
  ['bun.lock', ['package.json']],
  ['bun.lockb', ['package.json']],
  ['deno.lock', ['deno.json', 'deno.jsonc', 'package.json']],
  ['cargo.lock', ['cargo.toml']],
  ['go.sum', ['go.mod']],
  ['go.work.sum', ['go.work', 'go.mod']],
  ['poetry.lock', ['pyproject.toml']],
  ['pdm.lock', ['pyproject.toml']],
  ['uv.lock', ['pyproject.toml']],
  ['pylock.toml', ['pyproject.toml']],
  ['pipfile.lock', ['pipfile']],
  ['composer.lock', ['composer.json']],
  ['gemfile.lock', ['gemfile']],
  ['mix.lock', ['mix.exs']],
  ['pubspec.lock', ['pubspec.yaml']],
  ['packages.lock.json', []],
  ['gradle.lockfile', ['build.gradle', 'build.gradle.kts']],
  ['flake.lock', ['flake.nix']],
  ['package.resolved', ['package.swift']],
]);

export function isLockFile(path: string): boolean {
  return LOCK_FILES.has(baseName(foldCase(path)));
}

/**
 * Whether `lock` is generated from `manifest`. The lock file must be in the manifest's directory
 * or, in a monorepo, in a parent directory.
 */
export function isLockFileForManifest(lock: string, manifest: string): boolean {
  const directory = parentDirectory(lock);
  return (
    (LOCK_FILES.get(baseName(foldCase(lock)))?.includes(baseName(foldCase(manifest))) ?? false) &&
    (directory === '' || manifest.startsWith(`${directory}/`))
  );
}

/**
 * Whether the file declares dependencies. Several such files also contain scripts and tool
 * settings.
 */
export function isManifest(path: string): boolean {
  const lower = foldCase(path);
  return (
    /^(package\.json|pnpm-workspace\.yaml|pyproject\.toml|setup\.(py|cfg)|pipfile|cargo\.toml|go\.(mod|work)|gemfile|composer\.json|mix\.exs|pubspec\.yaml|package\.swift)$/.test(
      baseName(lower),
    ) ||
    /(^|\/)([^/]*[-_])?(requirements|constraints)([-_.][^/]*)?\.(txt|in)$|(^|\/)requirements\/[^/]+\.(txt|in)$/.test(
      lower,
    )
  );
}

const CI_FILES: readonly RegExp[] = [
  /^\.(github|gitlab|circleci|buildkite|woodpecker|husky|githooks|forgejo|gitea|semaphore|teamcity|tekton|ci)\//,
  /^\.(gitlab-ci|travis|drone|appveyor|cirrus|woodpecker|pre-commit-config)\.ya?ml$/,
  /^(azure-pipelines|bitbucket-pipelines|appveyor|cloudbuild|buildspec|wercker|\.?codecov|\.?lefthook)[^/]*\.ya?ml$/,
  /(^|\/)jenkinsfile[^/]*$/,
];
const NOT_CI =
  /^\.(github|gitlab|forgejo|gitea)\/((issue|discussion|pull_request|merge_request)_templates?\/|funding\.ya?ml$)/;

/**
 * Whether a CI server or git hook runs the file. Documents, images and issue templates in CI
 * directories do not count.
 */
export function isCiFile(path: string): boolean {
  const lower = foldCase(path);
  if (!CI_FILES.some((pattern) => pattern.test(lower)) || NOT_CI.test(lower)) return false;
  // GitHub's agentic workflows are written in Markdown, so documents count in this directory.
  if (lower.startsWith('.github/workflows/')) return baseName(lower) !== 'readme.md';
  return !isDocument(lower) && !isMedia(lower) && !isRepositoryConfig(lower);
}

/**
 * True for settings of git, Skein, package managers, editors and agents that decide what is checked
 * out, run or permitted.
 */
export function isRepositoryConfig(path: string): boolean {
  const lower = foldCase(path);
  return (
    /^(\.gitattributes|\.gitmodules|\.lfsconfig|\.worktreeinclude|codeowners|\.envrc|\.npmrc|\.yarnrc(\.yml)?|\.pnpmfile\.[cm]?js|bunfig\.toml|\.mcp\.json|opencode\.jsonc?|\.aider\.conf\.ya?ml)$/.test(
      baseName(lower),
    ) ||
    /^skein\.ya?ml$|^\.git-crypt\/|^\.vscode\/(tasks|mcp)\.json$|^\.devcontainer(\/|\.json$)|^\.yarn\/(releases|plugins)\//.test(
      lower,
    ) ||
    /(^|\/)\.(claude|codex|gemini|opencode|cursor)\//.test(lower)
  );
}
