/**
 * The draft of a reviewer's reply to an agent, with its line comments. Every edit is saved in `localStorage`, so a draft survives
 * a reload and is shared between tabs.
 */
import { Store } from '../../store.ts';
import { type Schema, toast, useSession } from '../../ui.ts';
import { type TaskName, taskHref } from '../runs/runs-labels.tsx';

export interface DraftComment extends Required<Schema<'LineComment'>> {
  /** The commit on whose diff the comment was written. */
  readonly change: string;
}

interface Contents {
  /** The idempotency key, which changes with each edit. Sending the same draft again after a lost response has no effect. */
  readonly id: string;
  readonly text: string;
  readonly comments: readonly DraftComment[];
  /** These are too large for `localStorage`, so they last only until the page is reloaded. */
  readonly images: readonly Schema<'UploadedImage'>[];
}

const EMPTY: Contents = { id: '', text: '', comments: [], images: [] };
/** The drafts in use, by their key in `localStorage`. */
const drafts = new Map<string, Draft>();
/** Updates a draft when another tab has changed it. */
addEventListener('storage', ({ key }) => {
  const draft = drafts.get(key ?? '');
  draft?.set({ ...read(key!), images: draft.value.images });
});

/** The draft for a task. Each state directory, signed-in person and task has its own. */
export function useDraft(task: TaskName): Draft {
  const { home, person } = useSession();
  const key = `skein-draft ${JSON.stringify([home, person.name, taskHref(task)])}`;
  if (!drafts.has(key)) drafts.set(key, new Draft(key));
  return drafts.get(key)!;
}

/** A comment's *anchor*: a string that identifies it by the commit, file and line that it is attached to. */
export const commentAnchor = ({ change, path, side, line }: Omit<DraftComment, 'text' | 'quote'>): string =>
  `${change} ${side} ${line} ${path}`;

/** An observable draft. Components subscribe to it through the base class `Store`. */
export class Draft extends Store<Contents> {
  readonly #key: string;
  /** The anchor of the comment that takes the focus when it is next rendered. */
  opened = '';

  constructor(key: string) {
    super(read(key));
    this.#key = key;
  }

  edit(changes: Partial<Contents>): void {
    const next = { ...this.value, ...changes, id: crypto.getRandomValues(new Uint32Array(4)).join('-') };
    this.set(next);
    try {
      if (next.text === '' && next.comments.length === 0) localStorage.removeItem(this.#key);
      else localStorage.setItem(this.#key, JSON.stringify({ ...next, images: [] }));
    } catch {
      toast('The browser cannot store your draft, so a reload would lose it.', 'bad');
    }
  }

  /** Adds the comment unless its line has one already, and gives that line's comment the focus. */
  open(comment: DraftComment): void {
    this.opened = commentAnchor(comment);
    const { comments } = this.value;
    this.edit({ comments: comments.some((one) => commentAnchor(one) === this.opened) ? comments : [...comments, comment] });
  }

  /** Sets the text of a comment. Null deletes the comment. */
  write(anchor: string, text: string | null): void {
    this.edit({
      comments: this.value.comments.flatMap((one) =>
        commentAnchor(one) === anchor ? (text === null ? [] : { ...one, text }) : one,
      ),
    });
  }

  /** Removes the text, comments and images in `sent` from the draft. Anything that the user wrote during the sending stays. */
  clear(sent: Contents): void {
    const { text, comments, images } = this.value;
    this.edit({
      text: text === sent.text ? '' : text,
      comments: comments.filter((one) => !sent.comments.includes(one)),
      images: images.filter((image) => !sent.images.includes(image)),
    });
  }
}

function read(key: string): Contents {
  try {
    return { ...EMPTY, ...(JSON.parse(localStorage.getItem(key) ?? '{}') as Partial<Contents>) };
  } catch {
    return EMPTY;
  }
}
