/**
 * Knows which files configure which development tool, and which words in a check's command show
 * that the tool runs. Screening uses this to notice when a change edits the configuration of its
 * own checks.
 */
import { baseName, isTestData } from './file-roles.ts';

/**
 * The lower-case words in the check commands and the scripts that they call. Null means unknown, so
 * that any tool may run.
 */
export type ToolWords = ReadonlySet<string> | null;

const NODE = 'node npm npx pnpm yarn bun deno tsx';
/**
 * For each tool or family of tools, the words in a command that indicate that it runs. A tool that
 * is not listed is recognised by its own name.
 */
const TOOL_WORDS: Readonly<Record<string, string>> = {
  node: NODE,
  transpiler: 'tsx vite vitest bun jiti esbuild swc playwright tap borp',
  eslint:
    'eslint eslint_d oxlint standard semistandard neostandard ts-standard xo gts next ng vue-cli-service react-scripts',
  biome: 'biome rome ultracite',
  prettier: 'prettier oxfmt dprint xo gts eslint biome',
  typescript:
    'tsc tsgo vue-tsc svelte-check tsd tstyche ts-node ts-jest jest typecheck tsup tsdown unbuild tshy attw next ng astro nuxi gts deno dtslint check-dts',
  coverage: 'c8 nyc istanbul coverage cov experimental-test-coverage tap borp jest',
  flake8: 'flake8 ruff pycodestyle pylama',
  mypy: 'mypy dmypy pyright basedpyright pyre pyrefly pytype ty',
  bandit: 'bandit ruff',
  'python-coverage': 'coverage cov',
  golangci: 'golangci-lint staticcheck revive',
  clippy: 'clippy clippy-driver',
  'rust-lints': 'clippy clippy-driver warnings dwarnings',
  sonar: 'sonar sonar-scanner sonarqube',
  rustfmt: 'rustfmt fmt',
  cargo: 'cargo rustc cross',
  make: 'make gmake',
  maven: 'mvn mvnw',
  gradle: 'gradle gradlew',
  jvm: 'mvn mvnw gradle gradlew javac kotlinc sbt',
  cmake: 'cmake ctest make ninja',
  compiler: 'cc gcc g++ clang clang++ clang-tidy cpplint cmake make ninja meson dotnet msbuild',
  python: 'python python3 pytest py.test tox nox uv poetry pdm hatch',
  pytest: 'pytest py.test',
  php: 'phpcs phpstan psalm phpunit composer',
  ruby: 'rake rspec bundle ruby',
  markdownlint: 'markdownlint markdownlint-cli2',
  monorepo: 'nx turbo lerna',
};

/** True when the checks may run `tool`. */
export function runsTool(words: ToolWords, tool: string): boolean {
  return (
    words === null ||
    (Object.hasOwn(TOOL_WORDS, tool) ? TOOL_WORDS[tool]! : tool)
      .split(' ')
      .some((name) => words.has(name))
  );
}

const SETTINGS = String.raw`(\.(jsonc?|json5|[cm]?[jt]sx?|ya?ml|toml))`;
/**
 * Builds a pattern for `.toolrc`, `.toolrc.json`, `.toolignore`, `tool.config.js` and `tool.json`,
 * but not `tool.js`, which is source code. `names` has the tool names, separated by `|`.
 */
const configFilePattern = (names: string): RegExp =>
  new RegExp(
    String.raw`^\.(${names})(rc|ignore|-config)?${SETTINGS}?$|^(${names})([.-][\w.-]{1,40})?\.(config|conf|workspace|projects|setup)([.-][\w-]{1,40})?${SETTINGS}$|^(${names})(rc)?\.(jsonc?|ya?ml|toml)$`,
  );

/**
 * Pairs of a tool and a pattern for the lower-case names of its configuration files. A file counts
 * only if the checks run its tool. If the tool is null, the file always counts, because it may be
 * loaded without any command naming the tool.
 */
const CONFIG_FILES: readonly (readonly [tool: string | null, name: RegExp])[] = [
  [
    null,
    configFilePattern(
      'vite|vitest|jest|mocha|ava|tap|borp|jasmine|playwright|cypress|karma|wdio|web-test-runner|babel|swc',
    ),
  ],
  [null, /^mocha\.opts$|^(site|user)customize\.py$|^(pytest|_pytest|unittest)\.py$/],
  ['transpiler', /^[jt]sconfig[^/]*\.json$/],
  ['node', /^\.nvmrc$|^\.node-version$|^node\.config\.json$/],
  ['typescript', /^[jt]sconfig[^/]*\.json$|^tstyche(\.config)?\.json$/],
  ['eslint', configFilePattern('eslint|oxlint|xo|standard')],
  ['eslint', /^eslint-suppressions\.json$/],
  ['biome', configFilePattern('biome|rome')],
  ['prettier', configFilePattern('prettier|oxfmt|dprint')],
  ['coverage', configFilePattern('nyc|c8')],
  ...[
    'stylelint',
    'knip',
    'jshint',
    'deno',
    'stryker',
    'cspell',
    'markdownlint',
    'rollup',
    'webpack',
    'tsup',
  ].map((tool) => [tool, configFilePattern(tool)] as const),
  ['monorepo', /^(nx|turbo|lerna|project)\.json$/],
  ['grunt', /^gruntfile\./],
  ['gulp', /^gulpfile\./],
  ['python', /^\.?pytest\.(ini|toml)$|^conftest\.py$|^\.python-version$/],
  ['pytest', /^tox\.ini$/],
  ['tox', /^tox\.(ini|toml)$/],
  ['nox', /^noxfile\.py$/],
  ['python-coverage', /^\.coveragerc$/],
  ['mypy', /^\.?mypy\.ini$|^pyrightconfig\.json$/],
  ['flake8', /^\.flake8$|^\.?ruff\.toml$|^tox\.ini$/],
  ['bandit', /^\.bandit$|^\.?bandit\.ya?ml$/],
  ['semgrep', /^\.semgrep(ignore|\.ya?ml)$/],
  ['gitleaks', /^\.gitleaks(ignore|\.toml)$/],
  ['trivy', /^\.trivyignore(\.yaml)?$|^trivy\.yaml$/],
  ['pylint', /^\.?pylintrc$/],
  ['make', /^(gnu)?makefile(\.(am|in))?$|\.mk$/],
  ['just', /^\.?justfile$|\.just$/],
  ['task', /^taskfile\.ya?ml$/],
  ['ruby', /^(rakefile|\.rspec)$/],
  ['rubocop', /^\.rubocop[^/]*\.yml$/],
  ['php', /^(phpunit|phpcs|psalm)[^/]*\.xml[^/]*$|^phpstan[^/]*\.neon[^/]*$/],
  ['golangci', /^\.golangci\.(ya?ml|toml|json)$|^staticcheck\.conf$/],
  ['clippy', /^\.?clippy\.toml$/],
  ['rustfmt', /^\.?rustfmt\.toml$/],
  ['cargo', /^(nextest\.toml|rust-toolchain(\.toml)?)$/],
  ['deny', /^deny\.toml$/],
  ['maven', /^(pom\.xml|mvnw|maven\.config|maven-wrapper\.properties)$/],
  ['gradle', /\.gradle(\.kts)?$|^(gradlew|gradle(-wrapper)?\.properties|libs\.versions\.toml)$/],
  ['sbt', /\.sbt$/],
  ['cmake', /^(cmakelists\.txt|cmakepresets\.json)$|\.cmake$/],
  ['meson', /^meson(\.build|\.options|_options\.txt)$/],
  ['bazel', /^(build|workspace|module)(\.bazel)?$|^\.bazelrc$|\.bzl$/],
  ['dotnet', /\.(csproj|fsproj|slnx?|runsettings)$|^directory\.(build|packages)\.(props|targets)$/],
  ['shellcheck', /^\.shellcheckrc$/],
  [null, /^\.tool-versions$/],
];

/**
 * True when the file configures a tool that the checks may run. Manifests such as package.json are
 * not covered here; manifest-changes.ts compares their content.
 */
export function isToolConfig(path: string, words: ToolWords): boolean {
  const lower = path.normalize('NFC').toLowerCase();
  if (/(^|\/)\.cargo\/config(\.toml)?$/.test(lower)) return runsTool(words, 'cargo');
  // `python -m` prefers a module in the working directory, so a file named like a tool would
  // replace it.
  const shadowed =
    /^(pytest|_pytest|unittest|doctest|mypy|flake8|ruff|coverage)(\.py|\/__(init|main)__\.py)$/.exec(
      lower,
    )?.[1];
  if (shadowed !== undefined && runsTool(words, shadowed.replace('_', ''))) return true;
  if (/(^|\/)(fixtures?|__fixtures__|testdata)\//.test(lower) && isTestData(lower)) return false;
  const name = baseName(lower);
  return CONFIG_FILES.some(
    ([tool, pattern]) => pattern.test(name) && (tool === null || runsTool(words, tool)),
  );
}
