/** What an agent said and did: followed live, or read in pages from the start. */
import { Clipped, clock, Empty, Load, Notice, type Page, Pager, usePaged, useState, type View, withQuery } from '../ui.ts';

interface Event {
  readonly at: string;
  readonly type: string;
  readonly text: string;
  readonly tool?: string;
  readonly input?: string;
  readonly ok?: boolean;
}

interface Events extends Page<Event> {
  readonly earlier: boolean;
  readonly note: string | null;
}

export function Transcript(props: { readonly base: string; readonly isReviewer: boolean; readonly isRunning: boolean }): View {
  const { base, isReviewer, isRunning } = props;
  const [tail, setTail] = useState(isRunning);
  const events = usePaged<Event, Events>(withQuery(`${base}/transcript`, { tail, reviewer: isReviewer }), {
    pace: isRunning ? 'live' : 'once',
    param: 'events',
  });
  const { data } = events;
  const isPartial = data !== undefined && (data.earlier || data.next !== null);
  const log = ({ items }: Events): View => (
    <div class={`code runs-log ${tail ? 'runs-tail' : ''}`} role="group" aria-label="Transcript" tabindex={0}>
      <div>{items.map(line)}</div>
    </div>
  );
  return (
    <>
      {isPartial && (
        <div class="row">
          <span class="dim">{tail ? 'These are the latest events.' : 'This is one page of the transcript.'}</span>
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

function line({ at, type, text, tool, input, ok }: Event): View {
  const isBad = ok === false || type === 'error' || type === 'denial';
  return (
    <div class="runs-event">
      <span class="dim">{clock(Date.parse(at))}</span>
      <span class={isBad ? 'tone-bad toned' : 'dim'}>{ok === false ? 'failed' : type}</span>
      <span>
        <Clipped
          key={at}
          text={[tool, text, input].filter(Boolean).join('  ').trimEnd()}
          chars={tool === undefined ? Infinity : 400}
        />
      </span>
    </div>
  );
}
