/**
 * Compares the images that the checks write with a change with those that they write without it.
 */
import type { work } from '../contracts/index.ts';
import { hasImageName } from '../agents/io/images.ts';
import type { Verdict } from '../checks/io/index.ts';
import type { TrialRuns } from './trial-runs.ts';

/** The verdicts of the same tests without and with a change. */
export interface Sides {
  readonly before: readonly Verdict[];
  readonly after: readonly Verdict[];
}

export interface PictureSources {
  /** The checks of the base, on the base. */
  readonly base: readonly Verdict[];
  readonly tests: Sides;
  readonly reproduction?: Sides | undefined;
}

/**
 * Returns the evidence for the change since the commit `parent`, or undefined if there is no
 * picture.
 */
export async function measurePictures(
  runs: TrialRuns,
  parent: string,
  reproduction: Sides | undefined,
): Promise<work.Pictures | undefined> {
  const { compared, taskChecks, payload } = runs.accepted;
  const tests = {
    before: runs.onOldCode(),
    after: [...compared.flatMap(({ after }) => after ?? []), ...taskChecks],
  };
  const { changed, unchanged } = comparePictures({
    base: await baseVerdicts(runs, parent),
    tests,
    reproduction,
  });

  const written = [...tests.after, ...(reproduction?.after ?? [])].flatMap(
    ({ pictures }) => pictures ?? [],
  );
  const leftOut = [
    ...new Map(written.flatMap((each) => each.leftOut).map((each) => [each.path, each])).values(),
  ];
  const unnamed = written.reduce((sum, each) => sum + each.leftOutTotal - each.leftOut.length, 0);
  const trees = await runs.trees();
  const changes = await trees.changes(await trees.readTreeId(parent), payload.tree);
  const files = changes.filter(({ path }) => hasImageName(path)).length - renamedImages(changes);
  if (written.length + changed.length + files === 0) return undefined;

  const list = await runs.io.blobs.put(
    JSON.stringify({ changed, leftOut } satisfies work.PictureList),
  );
  return { changed: changed.length, unchanged, leftOut: leftOut.length + unnamed, files, list };
}

/**
 * Pairs the pictures by check and path, and compares their bytes. The base's own picture is
 * preferred to that of a new test.
 */
export function comparePictures({ base, tests, reproduction }: PictureSources): {
  changed: work.ChangedPicture[];
  unchanged: number;
} {
  const onBase = picturesByKey(base);
  const pairs = new Map<string, work.ChangedPicture>();
  for (const [takenBy, sides] of [
    ['tests', tests] as const,
    ['reproduction', reproduction] as const,
  ]) {
    const onOldCode = picturesByKey(sides?.before ?? []);
    for (const [key, { check, path, image }] of picturesByKey(sides?.after ?? [])) {
      // A reproduction's command may run the repository's tests too.
      const isRepeated =
        takenBy === 'reproduction' && [...pairs.values()].some((pair) => pair.path === path);
      const before = (onBase.get(key) ?? onOldCode.get(key))?.image ?? null;
      const source = before !== null && !onBase.has(key) ? { isFromNewTests: true as const } : {};
      if (!isRepeated) pairs.set(key, { check, path, takenBy, before, after: image, ...source });
    }
  }

  for (const [key, { check, path, image }] of onBase) {
    const { leftOut = [], leftOutTotal = 0 } =
      tests.after.find((verdict) => verdict.check === check)?.pictures ?? {};
    const mayBeLeftOut =
      leftOutTotal > leftOut.length || leftOut.some((picture) => picture.path === path);
    if (!pairs.has(key) && !mayBeLeftOut) {
      pairs.set(key, { check, path, takenBy: 'tests', before: image, after: null });
    }
  }

  const changed = [...pairs.values()].filter(
    ({ before, after }) => before?.sha256 !== after?.sha256,
  );
  return { changed, unchanged: pairs.size - changed.length };
}

/**
 * The verdicts on `parent` of the checks that take pictures. The baseline cannot serve, because it
 * is not replaced when a change lands that alters only pictures.
 */
async function baseVerdicts(runs: TrialRuns, parent: string): Promise<Verdict[]> {
  const { checks, io, accepted } = runs;
  const pairs = accepted.compared.flatMap(({ before, after }) =>
    before === null
      ? []
      : {
          spec: { ...before.spec, name: before.check },
          hasPictures: (after?.pictures ?? before.pictures) !== undefined,
        },
  );
  const wanted = pairs.flatMap(({ spec, hasPictures }) => (hasPictures ? spec : []));
  if (wanted.length === 0) return [];

  const tree = await (await runs.trees()).readTreeId(parent);
  const keys = await checks.keys({ ...accepted.payload, tree }, wanted, io);
  const cached = await checks.cachedVerdicts(keys, wanted, io, { despiteServices: true });
  const missing = wanted.filter((_, at) => cached[at] === null);
  const trial = { wants: (spec: work.CheckSpec) => missing.includes(spec), blames: () => false };
  const specs = pairs.map(({ spec }) => spec);
  const fresh = missing.length === 0 ? null : await runs.verdicts(tree, specs, trial);
  return [...cached.flatMap((verdict) => verdict ?? []), ...(fresh?.values() ?? [])];
}

function picturesByKey(verdicts: readonly Verdict[]) {
  // Playwright names its automatic screenshot after the outcome of the test.
  const withoutOutcome = (path: string): string =>
    path.replace(/\/test-failed-(\d+\.png)$/, '/test-finished-$1');
  return new Map(
    verdicts.flatMap(({ check, pictures }) =>
      (pictures?.kept ?? []).map(
        (picture) => [`${check}\0${withoutOutcome(picture.path)}`, { check, ...picture }] as const,
      ),
    ),
  );
}

/** A renamed file is listed under both of its paths. */
function renamedImages(
  changes: readonly { readonly path: string; readonly renamedFrom?: unknown }[],
): number {
  return changes.filter(
    ({ path, renamedFrom }, at) =>
      renamedFrom !== undefined && hasImageName(path) && hasImageName(changes[at - 1]!.path),
  ).length;
}
