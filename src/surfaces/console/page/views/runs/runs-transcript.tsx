/**
 * The transcript of a coding agent's attempt, with its messages and tool calls. It is followed
 * live, or read in pages from the start.
 */
import {
  formatClockTime,
  Empty,
  endpoint,
  Load,
  Markdown,
  Notice,
  Pager,
  type Schema,
  usePaged,
  useState,
  type View,
  escapeInvisible,
  formatInteger,
} from '../../ui.ts';
import { Ansi } from '../../components/ansi.tsx';

/** How much of a tool's input or output is shown until the user expands it. */
const TOOL_CHARS = 600;

/**
 * `which` identifies the attempt. With `isReviewer`, this shows the transcript of the agent that
 * reviewed the change.
 */
export function Transcript(props: {
  readonly which: { readonly run: string; readonly task: string; readonly attempt: number };
  readonly isReviewer: boolean;
  readonly isRunning: boolean;
}): View {
  const { which, isReviewer, isRunning } = props;
  const [tail, setTail] = useState(isRunning);
  const events = usePaged(
    endpoint('/runs/{run}/tasks/{task}/attempts/{attempt}/transcript', {
      ...which,
      tail,
      reviewer: isReviewer,
    }),
    {
      pace: isRunning ? 'live' : 'once',
      param: 'events',
    },
  );
  const { data } = events;
  // Whether the transcript has events before (`earlier`) or after (`next`) this page.
  const isPartial = data !== undefined && (data.earlier || data.next !== null);
  const log = ({ items }: Schema<'Transcript'>): View => (
    <div
      class={`code runs-log ${tail ? 'runs-tail' : ''}`}
      role="group"
      aria-label="Transcript"
      tabindex={0}
    >
      <div>{items.map(renderEvent)}</div>
    </div>
  );
  return (
    <>
      {isPartial && (
        <div class="row">
          <span class="dim">
            {tail ? 'These are the latest events.' : 'This is one page of the transcript.'}
          </span>
          <button type="button" class="button" onClick={() => setTail(!tail)}>
            {tail ? 'Read from the start' : 'Follow the end'}
          </button>
        </div>
      )}
      {data?.note != null && <Notice>{data.note}</Notice>}
      <Load of={events} empty={<Empty title="No output" />}>
        {log}
      </Load>
      <Pager of={events} />
    </>
  );
}

function renderEvent({ at, type, text, tool, input, ok }: Schema<'TranscriptEvent'>): View {
  const isBad = ok === false || type === 'error' || type === 'denial';
  return (
    <div class="runs-event">
      <span class="dim">{formatClockTime(Date.parse(at))}</span>
      <span class={isBad ? 'tone-bad toned' : 'dim'}>{ok === false ? 'failed' : type}</span>
      {type === 'message' ? (
        <Markdown text={text} />
      ) : (
        <Output key={at} tool={tool} text={[text, input].filter(Boolean).join('  ').trimEnd()} />
      )}
    </div>
  );
}

function Output({
  tool,
  text,
}: {
  readonly tool: string | undefined;
  readonly text: string;
}): View {
  const [isOpen, setOpen] = useState(false);
  const isTruncated = !isOpen && tool !== undefined && text.length > 2 * TOOL_CHARS;
  // Truncate at white space, so that no ANSI colour sequence is split.
  const shown = isTruncated ? text.slice(0, TOOL_CHARS).replace(/\s\S*$/, '') : text;
  return (
    <span>
      {tool !== undefined && <b>{escapeInvisible(tool)} </b>}
      <Ansi text={shown} />
      {isTruncated && (
        <button type="button" class="more" onClick={() => setOpen(true)}>
          Show more ({formatInteger(text.length - shown.length)} characters left)
        </button>
      )}
    </span>
  );
}
