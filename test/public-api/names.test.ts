import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { formatNames, NAMES_FILE, parseNames } from '../../tools/public-names/list.ts';
import { offeredNames } from '../../tools/public-names/offered.ts';
import { findUnannouncedRemovals, readRelease } from '../../tools/public-names/removals.ts';
import { RELEASES } from '../releases.ts';

const offered = await offeredNames();
const latest = Object.values(RELEASES).at(-1);
const hasLatest = spawnSync('git', ['cat-file', '-e', latest]).status === 0;

it('the snapshot of public names is up to date (npm run generate)', () => {
  expect(parseNames(readFileSync(NAMES_FILE, 'utf8'))).toEqual(parseNames(formatNames(offered)));
});

it.skipIf(!hasLatest)(
  'the changelog has each removed name that the latest release in the git history taught',
  async ({ annotate }) => {
    await annotate('reads the manual of that release with git');
    const release = readRelease(latest);
    const changelog = readFileSync('CHANGELOG.md', 'utf8');

    const missing = findUnannouncedRemovals(release, offered, changelog);

    expect(
      missing,
      'put these names in backticks in the newest entry of CHANGELOG.md, with the upgrade step',
    ).toEqual([]);
    // The rule understands the real pages.
    const names = [
      'value skein/fleet agent function',
      'flag run --agent VALUE',
      'route GET /api/v1/fleets/{}',
    ];
    expect(findUnannouncedRemovals({ ...release, names }, [], '')).toEqual(names);
  },
);

it('the generated pages teach every command, flag and route', () => {
  const paths = ['docs/reference/cli.md', 'docs/reference/http-routes.md'];
  const pages = Object.fromEntries(paths.map((path) => [path, readFileSync(path, 'utf8')]));
  // `--json` and `--help` stand once, above the commands.
  const names = offered.filter(
    (line) => /^(?:command|flag|route) /.test(line) && !/ (?:--json|--help|-h)$/.test(line),
  );

  const taught = new Set(findUnannouncedRemovals({ names, pages, changelog: '' }, [], ''));

  expect(names.length).toBeGreaterThan(1000);
  expect(names.filter((line) => !taught.has(line))).toEqual([]);
});

describe('a removed name', () => {
  const pages = {
    'docs/guides/start.md':
      "```ts\nimport { open } from 'skein/fleet';\nhidden();\n```\nCall `close()`, not `old`.",
    'docs/reference/api.md': '<!-- Generated -->\n`hidden`\n## Deprecated\n`old`',
    'docs/reference/cli.md':
      '<!-- Generated -->\n### skein memory\n| `sync <peer>` | Syncs |\n| `seal` | Deprecated |\n| `-k, --key <file>` | A key |',
    'docs/reference/http-routes.md': '<!-- Generated -->\n| `GET /runs/{run}` | viewer |',
  };
  const released = '# Changelog\n\n## 1.0.0\n\n`open`';
  const unannounced = (line, changelog) =>
    findUnannouncedRemovals({ names: [line], pages, changelog: released }, [], changelog);
  const withEntry = (text) => released.replace('## ', `## Unreleased\n\n${text}\n\n## `);

  it.each([
    ['entry skein/fleet', '`skein/fleet`', '`skein/fleet/old`'],
    ['export skein open', '`open()`', '`openHost`, open'],
    ['value skein close function', '`close`', ''],
    ['command memory', '`skein memory`', ''],
    ['command memory sync', '`skein memory sync`', '`skein memory`'],
    ['flag memory --key VALUE', '`--key`', '`--key-file`'],
    ['flag memory -k VALUE', '`-k`', '`--key`'],
    ['route GET /api/v1/runs/{}', '`GET /api/v1/runs/{id}`', '`/runs/{run}/tasks`'],
  ])('needs a line in the newest entry: %s', (line, announcement, other) => {
    expect(unannounced(line, withEntry(other))).toEqual([line]);
    expect(unannounced(line, withEntry(announcement))).toEqual([]);
  });

  it("is not excused by the release's own entry", () => {
    expect(unannounced('export skein open', released)).toEqual(['export skein open']);
  });

  it.each([
    'export skein hidden',
    'export skein old',
    'command memory seal',
    'command fleet',
    'route PUT /api/v1/runs/{}',
  ])('needs no line if the manual did not teach it: %s', (line) =>
    expect(unannounced(line, withEntry(''))).toEqual([]),
  );
});
