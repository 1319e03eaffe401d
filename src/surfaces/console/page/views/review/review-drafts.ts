/** The draft of a reviewer's reply to an agent, with its line comments. */
import { Draft, type Drafted, openDraft } from '../../drafts.ts';
import type { Schema } from '../../ui.ts';
import { type TaskName, taskHref } from '../runs/runs-labels.tsx';

export interface DraftComment extends Required<Schema<'LineComment'>> {
  /** The commit on whose diff the comment was written. */
  readonly change: string;
}

interface Contents {
  readonly text: string;
  readonly comments: readonly DraftComment[];
}

export function replyDraft(task: TaskName): ReplyDraft {
  return openDraft(taskHref(task), (key) => new ReplyDraft(key, { text: '', comments: [] }));
}

/**
 * A comment's *anchor*: a string that identifies it by the commit, file and line that it is
 * attached to.
 */
export const commentAnchor = ({
  change,
  path,
  side,
  line,
}: Omit<DraftComment, 'text' | 'quote'>): string => `${change} ${side} ${line} ${path}`;

export class ReplyDraft extends Draft<Contents> {
  /** The anchor of the comment that takes the focus when it is next rendered. */
  opened = '';

  /** Adds the comment unless its line has one already, and gives that line's comment the focus. */
  open(comment: DraftComment): void {
    this.opened = commentAnchor(comment);
    const { comments } = this.value;
    this.edit({
      comments: comments.some((one) => commentAnchor(one) === this.opened)
        ? comments
        : [...comments, comment],
    });
  }

  /** Sets the text of a comment. Null deletes the comment. */
  write(anchor: string, text: string | null): void {
    this.edit({
      comments: this.value.comments.flatMap((one) =>
        commentAnchor(one) === anchor ? (text === null ? [] : { ...one, text }) : one,
      ),
    });
  }

  /**
   * Removes the text, comments and images in `sent` from the draft. Anything that the user wrote
   * during the sending stays.
   */
  clear(sent: Contents & Drafted): Promise<void> {
    const { text, comments } = this.value;
    this.edit({
      text: text === sent.text ? '' : text,
      comments: comments.filter((one) => !sent.comments.includes(one)),
    });
    return this.editImages((images) => images.filter((image) => !sent.images.includes(image)));
  }
}
