/**
 * Assigns task ids: validates those that the task list gives, and derives the others from titles.
 */
import { clip, Diagnostics, type Draft } from './draft.ts';

/** Returns the id of each draft. `reserved` has the ids that the run already uses. */
export function assignIds(
  drafts: readonly Draft[],
  reserved: readonly string[],
  diagnostics: Diagnostics,
): Map<Draft, string> {
  // Assign explicit ids first, so that a derived id never takes one. Ids become git ref names, so
  // compare them without case.
  const taken = new Map<string, number>();
  const ids = new Map<Draft, string>();
  // Postponed tasks go last, so that other tasks get the first choice of ids.
  const isListed = (draft: Draft): boolean => draft.state !== 'postponed';
  const ordered = [...drafts.filter(isListed), ...drafts.filter((draft) => !isListed(draft))];

  for (const draft of drafts.filter(({ state }) => state === 'open')) {
    const id = givenId(draft, taken, diagnostics);
    if (id !== null) ids.set(draft, id);
  }

  // A task that does not run needs an id only so that others can depend on it. If its id is invalid
  // or taken, it gets a derived one.
  for (const draft of ordered.filter(({ state }) => state !== 'open')) {
    const ignoredDiagnostics = new Diagnostics();
    const id = givenId(draft, taken, ignoredDiagnostics);
    if (ignoredDiagnostics.problems.length > 0) {
      diagnostics.note(
        draft.line,
        'its id is repeated or invalid, which is ignored because the task is not open',
      );
    } else if (id !== null) {
      ids.set(draft, id);
    }
  }

  const others = new Set(reserved.map((id) => id.toLowerCase()));
  // For each derived id, the next numeric suffix to try.
  const next = new Map<string, number>();
  // Derive an id for each draft that has none, or whose id is reserved.
  ordered.forEach((draft, i) => {
    const given = ids.get(draft);
    if (given !== undefined && !others.has(given.toLowerCase())) return;
    const slug = given ?? (titleSlug(draft) || `task-${i + 1}`);
    let id = slug;
    for (
      let n = next.get(slug) ?? 2;
      taken.has(id.toLowerCase()) || others.has(id.toLowerCase());
      n++
    ) {
      id = `${slug}-${n}`;
      next.set(slug, n + 1);
    }
    if (given !== undefined) {
      diagnostics.note(
        draft.line,
        `the id \`${given}\` is taken by the task file, so it is \`${id}\``,
      );
    }
    taken.set(id.toLowerCase(), draft.line);
    ids.set(draft, id);
  });

  return ids;
}

/**
 * Derives an id from the first words of the title, or returns '' if it has no ASCII letters or
 * digits.
 */
export function titleSlug(draft: Draft): string {
  const title =
    draft.slugSource ?? (typeof draft.fields.title === 'string' ? draft.fields.title : '');
  const words = title
    .slice(0, 200)
    .normalize('NFKD')
    .replace(/\p{M}+/gu, '')
    .toLowerCase()
    .split(/[^a-z0-9]+/)
    .filter((word) => word !== '');
  let slug = '';
  for (const word of words.slice(0, 6)) {
    if (slug !== '' && slug.length + word.length >= 32) break;
    slug = slug === '' ? word.slice(0, 32) : `${slug}-${word}`;
  }
  return slug;
}

/**
 * Validates the id that the list gives to a draft, and records its line in `taken`. Returns null if
 * there is none, and a placeholder if it is invalid.
 */
function givenId(
  draft: Draft,
  taken: Map<string, number>,
  diagnostics: Diagnostics,
): string | null {
  const value = draft.fields.id;
  if (value === undefined || value === null || value === '') return null;
  const id = typeof value === 'number' ? String(value) : value;
  // Ids become parts of git refs and directory names, which restricts their characters.
  if (
    typeof id !== 'string' ||
    !/^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$/.test(id) ||
    /\.\.|\.$|\.lock$/i.test(id)
  ) {
    diagnostics.problem(
      draft.line,
      `\`${clip(JSON.stringify(value) ?? '')}\` is not a valid id`,
      'use up to 64 letters, digits, `-`, `_` and single dots',
    );
    return 'unreadable';
  }
  const first = taken.get(id.toLowerCase());
  if (first !== undefined) {
    diagnostics.problem(
      draft.line,
      `the id \`${id}\` is used twice, first ${diagnostics.sources.length > 0 ? 'in' : 'on'} ${diagnostics.formatPlaces([first])}`,
      'change one of the two ids',
    );
  } else {
    taken.set(id.toLowerCase(), draft.line);
  }
  return id;
}
