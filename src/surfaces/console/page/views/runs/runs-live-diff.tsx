/**
 * The diff of an attempt whose agent is still working. It grows as the agent edits, and its lines
 * take comments.
 */
import { Exact } from '../../components/exact.tsx';
import {
  Empty,
  endpoint,
  escapeInvisible,
  Load,
  Notice,
  plural,
  type Schema,
  useLive,
  type View,
} from '../../ui.ts';
import { replyDraft } from '../review/review-drafts.ts';
import { DiffTable } from '../review/review-lines.tsx';
import type { TaskName } from './runs-labels.tsx';

interface Props {
  readonly which: { readonly run: string; readonly task: string; readonly attempt: number };
  /** The task to which line comments are sent. */
  readonly replyTo: TaskName;
}

export function LiveDiff({ which, replyTo }: Props): View {
  const found = useLive(endpoint('/runs/{run}/tasks/{task}/attempts/{attempt}/live-diff', which));
  const draft = replyDraft(replyTo);
  const show = ({ files, more, note }: Schema<'LiveDiff'>): View =>
    files.length === 0 ? (
      <Empty title={note === null ? 'The agent has not changed a file yet' : 'No diff yet'}>
        {escapeInvisible(note ?? 'Its edits appear here as it makes them.')}
      </Empty>
    ) : (
      <div>
        <div class="panel-head diff-bar">
          <span>
            <b>{plural(files.length + more, 'file')} so far.</b> The agent is still working, and
            nothing has been checked.
          </span>
        </div>
        <div class="stack">
          {note !== null && <Notice>{escapeInvisible(note)}</Notice>}
          {files.map(({ path, status, hunks, omitted }) => (
            <details key={path} class="diff-file" open>
              <summary>
                <b class="mono">
                  <Exact text={path} />
                </b>{' '}
                <span class="dim">{status}</span>
              </summary>
              {hunks.length > 0 && (
                <DiffTable
                  hunks={hunks}
                  path={path}
                  change={`attempt ${which.attempt}`}
                  draft={draft}
                  isSplit={false}
                />
              )}
              {omitted !== null && <p>Not shown: {escapeInvisible(omitted)}.</p>}
            </details>
          ))}
          {more > 0 && (
            <Notice>Not shown until the agent has finished: {plural(more, 'more file')}.</Notice>
          )}
        </div>
      </div>
    );
  return <Load of={found}>{show}</Load>;
}
