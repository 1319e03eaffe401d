/**
 * The schemas and paging for the files and diffs of a change, shared by the routes for a run's
 * attempts and for a fleet's tasks.
 */
import type { Static } from 'typebox';
import type { work } from '../../../../features/runs/contracts/index.ts';
import { Type } from '../../../../core/protocol/index.ts';
import type { ChangedFile, FilePatch } from '../../../../features/runs/index.ts';
import type { DiffMark } from '../../../shared/diff-marks.ts';
import { decodeCursor, encodeCursor, Page, PAGE, paginate } from '../../pagination.ts';
import { Count, orNull, Text, Texts } from './runs-schemas.ts';
import { FILE_ROLES, fileRole, isFolded } from '../../../shared/folded-files.ts';
import { isImageFile } from '../../../../features/runs/history/stored-pictures.ts';

const File = Type.Object(
  {
    path: Text,
    from: orNull(Text),
    status: Type.String({ description: 'added, modified, deleted, renamed or retyped' }),
    modes: Texts,
    binary: Type.Boolean(),
    added: Count,
    removed: Count,
    heldFor: Type.Array(Text, {
      description: 'The kinds of the reasons for review that name this file',
    }),
    isReproduction: Type.Boolean({
      description: "Whether it has tests of the task's reproduction",
    }),
    role: orNull(Type.Enum(FILE_ROLES)),
    isImage: Type.Boolean({
      description: 'Whether it is a binary file with the name of a PNG, JPEG, GIF or WebP image',
    }),
    isFolded: Type.Boolean({
      description:
        "Whether a review shows it only on request: a long change of a lock file, or a migration's snapshot",
    }),
    hasUncheckedLines: Type.Boolean({
      description: 'Whether its diff marks lines that no test checks',
    }),
  },
  { title: 'ChangedFile' },
);
const Line = Type.Object(
  { number: Count, parts: Type.Array(Type.Object({ text: Text, differs: Type.Boolean() })) },
  { title: 'DiffLine' },
);
const Mark = Type.Object(
  { symbol: Text, meaning: Text, notes: Texts },
  {
    title: 'DiffMark',
    description:
      'Present if the tests do not pin down the added line, or the removal if the row has none',
  },
);
/** One row of a side-by-side diff, with the old and the new line. `same` marks an unchanged row. */
const Row = Type.Object(
  { before: orNull(Line), after: orNull(Line), same: Type.Boolean(), mark: Type.Optional(Mark) },
  { title: 'DiffRow' },
);
const Hunk = Type.Object({ head: Text, rows: Type.Array(Row) }, { title: 'DiffHunk' });
/** The content of a diff's cursor: how many old and new lines the earlier pages have shown. */
const Position = Type.Object({ before: Count, after: Count });

export const FilesQuery = Type.Object({
  ...PAGE,
  heldFirst: Type.Optional(
    Type.Boolean({ description: 'Lists the files that caused the hold before all others' }),
  ),
  migrationsFirst: Type.Optional(
    Type.Boolean({ description: 'Lists migrations next, and their snapshots last' }),
  ),
});
export const Files = Type.Object(
  {
    ...Page(File).properties,
    change: Type.String({ description: 'The commit that an approval must name' }),
    commit: Type.Optional(
      Type.String({
        description: 'The commit that is shown, which also has the reproduction and derived files',
      }),
    ),
    total: Count,
    added: Count,
    removed: Count,
  },
  { title: 'ChangedFiles' },
);
export const DIFF_QUERY = { path: Text, cursor: PAGE.cursor };
export const Diff = Type.Object(
  {
    ...Page(Hunk).properties,
    omitted: orNull(Type.String({ description: 'Why the diff is not given' })),
  },
  { title: 'FileDiff' },
);

/**
 * One page of the files of the commit `change`. `reasons` say why the change was held for review. A
 * file's `heldFor` has the kind of each reason that mentions the file.
 */
export function pageOfFiles(
  change: string,
  files: readonly (ChangedFile & { readonly isReproduction?: boolean })[],
  reasons: readonly work.ReviewReason[],
  query: Static<typeof FilesQuery>,
  marks: readonly DiffMark[] = [],
) {
  const hasMigration = files.some(({ path }) => fileRole(path) === 'migration');
  const all = files.map((file) => {
    const { path, from, status, modes, binary, added, removed, isReproduction = false } = file;
    const fileReasons = reasons.filter(
      ({ detail }) => namesPath(detail, path) || (from !== null && namesPath(detail, from)),
    );
    const heldFor = [...new Set(fileReasons.map(({ kind }) => kind))];
    const hasUncheckedLines = marks.some((mark) => mark.path === path);
    return {
      path,
      from,
      status,
      modes,
      binary,
      added,
      removed,
      heldFor,
      isReproduction,
      hasUncheckedLines,
      role: fileRole(path),
      isImage: isImageFile(file),
      isFolded: isFolded(path, added + removed, hasMigration),
    };
  });
  const group = ({ heldFor, role }: (typeof all)[number]): number => {
    const place =
      query.migrationsFirst !== true
        ? 0
        : role === 'migration'
          ? -1
          : role === 'migration snapshot'
            ? 1
            : 0;
    return query.heldFirst === true && heldFor.length > 0 ? place - 3 : place;
  };
  // The files of a group keep their order.
  const { items, next } = paginate([...all.entries()], query, ([at, file]) => [
    group(file) * all.length + at,
  ]);
  const sum = (what: 'added' | 'removed'): number =>
    files.reduce((total, file) => total + file[what], 0);
  return {
    items: items.map(([, file]) => file),
    next,
    change,
    total: files.length,
    added: sum('added'),
    removed: sum('removed'),
  };
}

/**
 * One page of a file's diff. `read` returns the patch, or the reason why it is `omitted`. `marks`
 * are those of the whole change.
 */
export async function pageOfDiff(
  file: ChangedFile,
  read: () => FilePatch | Promise<FilePatch>,
  cursor: string | undefined,
  marks: readonly DiffMark[],
) {
  const found = file.binary ? { omitted: 'this is a binary file' } : await read();
  if ('omitted' in found) return { items: [], next: null, omitted: found.omitted };
  const { diffPage } = await import('../../../shared/diff/diff-page.ts');
  const { hunks, next } = diffPage(
    found.patch,
    decodeCursor(cursor, Position),
    marks.filter(({ path }) => path === file.path),
  );
  return { items: hunks, next: next === null ? null : encodeCursor(next), omitted: null };
}

/**
 * Whether a reason for review, which is a sentence, mentions this path by itself and not as part of
 * a longer one.
 */
function namesPath(detail: string, path: string): boolean {
  const around = detail.split(path);
  return around.some(
    (after, i) =>
      i > 0 && /(?:^|[\s("'`])$/.test(around[i - 1]!) && /^(?:$|[\s:,;)"'`])/.test(after),
  );
}
