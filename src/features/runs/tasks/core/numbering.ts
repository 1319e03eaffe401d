/**
 * Derives the order of a Markdown list's tasks from their numbers:
 *
 * - Spec Kit: `T001 [P] ...`. Tasks run in the order written, and `[P]` marks those that may run in
 *   parallel.
 * - Kiro: `2.1 ...`. Tasks run one after another.
 * - Numbered steps, such as `Step 2`. They run one after another too.
 *
 * A "draft" is a task as it was read from the list. Its `after` lists the tasks that it waits for,
 * and `given: false` marks it as optional.
 */
import type { Diagnostics, Draft } from './draft.ts';
import type { Block } from './outline.ts';
import { orderInSequence, orderPhases, type Phase } from './phases.ts';

/** A draft with its place in a Markdown document. */
export interface Placed {
  readonly draft: Draft;
  /** Its last line. */
  readonly end: number;
  /** The enclosing headings, outermost first. */
  readonly headings: readonly Block[];
  /** Whether it is an item of a numbered list. */
  readonly isNumbered: boolean;
  readonly isHeading: boolean;
}

const SPEC_KIT = /^[*[]{0,2}(T\d{3,4}[a-z]?)\b/;
const KIRO = /^\*{0,2}(\d{1,3}(?:\.\d{1,3})+|\d{1,3}(?=\.))\.?\*{0,2}\s/;
/** Captures the number or id that starts a title, as in `Task 3`, `ENG-12` or `1.2)`. */
const LABEL =
  /^\W{0,4}(?:(?:task|step|issue|ticket|(?:user )?story|feature) #?(\d+(?:[a-z]\b)?(?:\.\d+(?:[a-z]\b)?)*)|(T-?\d+|[A-Z]\d+(?=:)|[A-Z][A-Z0-9]+-\d+)\b|(\d+(?:\.\d+)*)[.):]\s)/i;
/**
 * Matches a title such as `Task 1`, `Step A`, or `Story 2.1`, which builds on the earlier stories
 * of its epic.
 */
const STEP = /^\W{0,6}(?:(?:task|step|任务)[ -]?#?(?:\d|[A-Z]\d*\b)|(?:story |T-?)\d+\.\d)/i;

const draftTitle = (draft: Draft): string => String(draft.fields.title);
const kiroNumber = (title: string): string | null =>
  KIRO.exec(title)?.[1]!.replace(/\.0$/, '') ?? null;

export function isStep(title: string): boolean {
  return STEP.test(title);
}

export function isSpecKit(title: string): boolean {
  return SPEC_KIT.test(title);
}

/** Whether a nested item is numbered as a task of its own: `2.1` below `2.`, or `T005`. */
export function isSubNumber(title: string, parentTitle: string): boolean {
  return (
    SPEC_KIT.test(title) || (kiroNumber(title)?.startsWith(`${kiroNumber(parentTitle)}.`) ?? false)
  );
}

export interface Layout {
  readonly isChecklist: boolean;
  /** Maps a line number to the phase (such as "Phase 2") under which the line stands. */
  readonly phases: ReadonlyMap<number, Phase>;
  /** False if the user has chosen the order with `--read-as`. */
  readonly setsOrder: boolean;
  /** Whether the file has text besides its tasks and headings. */
  readonly hasProse: boolean;
}

/**
 * Registers each task's number as an alias, by which dependencies can refer to it. Then sets the
 * order by the first scheme that applies: Spec Kit numbers, Kiro numbers, numbered steps, or phases
 * such as "Phase 2". Otherwise the tasks stay parallel.
 */
export function applyNumbering(
  placed: readonly Placed[],
  { isChecklist, phases, setsOrder, hasProse }: Layout,
  diagnostics: Diagnostics,
): Draft[] {
  const drafts = placed.map(({ draft }) => draft);
  for (const draft of drafts) {
    const label =
      kiroNumber(draftTitle(draft)) ?? LABEL.exec(draftTitle(draft))?.slice(1).find(Boolean);
    if (label !== undefined) draft.aliases.push(label);
    if (draft.fields.given === false && draft.state === 'open') {
      diagnostics.note(
        draft.line,
        'optional (`[ ]*`): it runs, but no task waits for it and it does not affect the exit code',
      );
    }
  }

  const fractionMatching = (pattern: RegExp): number =>
    drafts.filter((draft) => pattern.test(draftTitle(draft))).length / drafts.length;
  const hasExplicitNeeds = drafts.some((draft) => draft.fields.needs !== undefined);
  // In a file that is only a list, `1.` and `2.` merely count the items.
  const isInPlan = ({ headings }: Placed): boolean =>
    hasProse || /\b(?:steps|plan)\b/i.test(headings.at(-1)?.title ?? '');
  const steps = placed.filter((task) => {
    const title = draftTitle(task.draft);
    return isStep(title) || (task.isHeading ? KIRO.test(title) : task.isNumbered && isInPlan(task));
  });

  let orderNote: string | null = null;
  if (fractionMatching(SPEC_KIT) >= 0.5) {
    orderNote = orderSpecKit(placed, diagnostics);
  } else if (isChecklist && drafts.length > 1 && fractionMatching(KIRO) > 0.5) {
    orderNote = orderKiro(drafts, hasExplicitNeeds, diagnostics);
  } else if (!hasExplicitNeeds && steps.length > 1) {
    orderInSequence(drafts);
    orderNote =
      'numbered steps run one after another; use `needs` or --read-as unordered to set another order';
  }

  if (!setsOrder) return drafts;
  if (orderNote !== null) diagnostics.note(0, orderNote);
  if (
    drafts.some(({ after }) => after.length > 0) ||
    orderPhases(drafts, ({ line }) => phases.get(line), diagnostics)
  ) {
    return drafts;
  }

  const isNumbered =
    placed.filter((task) => task.isNumbered && task.draft.state === 'open').length > 1;
  if (
    orderNote === null &&
    isNumbered &&
    !hasExplicitNeeds &&
    drafts.every(({ dependsOn }) => dependsOn.length === 0)
  ) {
    diagnostics.note(
      0,
      'numbered items run in parallel; to make one wait for item 1, add `(needs: 1)`, or use --read-as ordered',
    );
  }
  return drafts;
}

/**
 * Makes each task wait for those before it, except that neighbours marked `[P]` under one heading
 * run in parallel. Returns a note for the user.
 */
function orderSpecKit(placed: readonly Placed[], diagnostics: Diagnostics): string {
  // The sections that have Spec Kit tasks, each identified by its heading.
  const phases = new Set(
    placed
      .filter(({ draft }) => SPEC_KIT.test(draftTitle(draft)))
      .map(({ headings }) => headings.at(-1)),
  );
  const parents = new Set(placed.map(({ draft }) => draft.parent));
  // `current` is the group of parallel tasks that is being collected, and `previous` is the group
  // that it waits for.
  let previous: Draft[] = [];
  let current: Draft[] = [];
  let parallelSection: Block | undefined | null = null;
  for (const { draft, headings } of placed) {
    const section = headings.at(-1);
    const id = SPEC_KIT.exec(draftTitle(draft))?.[1];
    if (id !== undefined) draft.fields.id ??= id;
    if (draft.state !== 'open' || parents.has(draft)) continue;
    if (!phases.has(section)) {
      draft.state = 'postponed';
      diagnostics.note(draft.line, 'in a section without Spec Kit task numbers; left out');
      continue;
    }
    const isParallel = draftTitle(draft).includes('[P]');
    if (!isParallel || parallelSection !== section) {
      previous = current;
      current = [];
    }
    parallelSection = isParallel ? section : null;
    draft.after = previous;
    current.push(draft);
  }
  return 'read as a Spec Kit list: tasks run in the order written, and neighbours marked [P] in parallel';
}

/**
 * Links sub-tasks such as `2.1` to their parents, and makes the tasks run one after another.
 * Returns a note for the user.
 */
function orderKiro(
  drafts: readonly Draft[],
  hasExplicitNeeds: boolean,
  diagnostics: Diagnostics,
): string {
  // Sub-tasks are nested in some files and follow their parent at the same level in others.
  const byNumber = new Map<string, Draft>();
  const children = new Map<Draft, Draft[]>();
  for (const draft of drafts) {
    const number = kiroNumber(draftTitle(draft));
    const parent = draft.parent ?? byNumber.get(number?.replace(/\.?\d+$/, '') ?? '');
    if (number !== null) byNumber.set(number, draft);
    if (parent?.state !== 'open') continue;
    if (draft.parent === null) {
      draft.context = `${draft.context}\n\nSub-task of: ${draftTitle(parent)}`.trim();
    }
    draft.parent = parent;
    if (!children.has(parent)) children.set(parent, []);
    children.get(parent)!.push(draft);
  }

  for (const [parent, subtasks] of children) {
    const hasOwnSteps =
      String(parent.fields.text)
        .replace(/^.*Requirements:.*$/gm, '')
        .trim() !== '';
    // A parent with checks or a `repairs` field stays a task, and runs after its sub-tasks.
    if (parent.fields.checks !== undefined || parent.fields.repairs !== undefined) continue;
    parent.hasOwnWork = false;
    if (!hasOwnSteps && subtasks.some((child) => child.fields.given !== false)) continue;
    // The parent has steps of its own, or only optional sub-tasks. Such sub-tasks are mostly tests
    // that build on the parent's work. A parent would run after its sub-tasks, so detach them to
    // make it run first.
    for (const child of subtasks) child.parent = parent.parent;
    parent.fields.text =
      `${String(parent.fields.text)}\n\nSeparate tasks follow for: ${subtasks.map(draftTitle).join('; ')}`.trim();
    children.delete(parent);
  }

  if (hasExplicitNeeds) return 'the file uses `needs`, so task numbers do not set the order';
  let previous: Draft[] = [];
  for (const draft of drafts) {
    if (draft.state !== 'open' || children.has(draft)) continue;
    // Kiro inserts "Checkpoint" items, which only ask to verify the work so far.
    if (
      /^[\d.\s*]+(?:final )?checkpoint\s*(?:$|[-–—:])/i.test(draftTitle(draft)) &&
      draft.fields.checks === undefined
    ) {
      draft.state = 'done';
      diagnostics.note(
        draft.line,
        'a checkpoint changes no file and the checks run after every task; counted as done',
      );
      continue;
    }
    draft.after = previous;
    if (draft.fields.given !== false) previous = [draft];
  }
  return 'read as a Kiro list: numbered tasks run one after another; use `needs` to set another order';
}
