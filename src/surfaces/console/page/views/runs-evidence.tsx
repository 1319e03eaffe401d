/** The evidence for a change, and the tests of a task's reproduction. */
import { Ansi } from '../components/ansi.tsx';
import { Exact } from '../components/exact.tsx';
import { Badge, type Content, Markdown, Panel, type Schema, type Tone, type View, escapeInvisible } from '../ui.ts';
import './runs-evidence.css';

type Reproduction = NonNullable<Schema<'Task'>['reproduction']>;

/** `place` says whether the change is still the one that got the label. */
interface Labelled {
  readonly label: Schema<'Task'>['label'];
  readonly place?: Schema<'TaskPlace'> | null;
}

const LABELS: Readonly<Record<NonNullable<Labelled['label']>, readonly [word: string, tone: Tone, meaning: string]>> = {
  confirmed: ['confirmed', 'ok', 'An independent reproduction passes, and screening found no reason for a hold.'],
  verified: [
    'verified',
    'ok',
    "A test fails without the change and passes with it. Usually the change's own author wrote that test.",
  ],
  unverified: ['unproven', 'busy', 'No test shows that the task is done.'],
};

const isOutdated = ({ label, place }: Labelled): boolean => place?.isChanged === true && label !== 'unverified';

export function labelBadge(change: Labelled): Content {
  if (change.label === null) return null;
  const [word, tone, meaning] = LABELS[change.label];
  return (
    <span class="runs-label" data-label={isOutdated(change) ? 'outdated' : word} title={meaning}>
      {isOutdated(change) ? <Badge>{word}, changed since</Badge> : <Badge tone={tone}>{word}</Badge>}
    </span>
  );
}

export function uncheckedList(lines: readonly string[]): Content {
  return (
    lines.length > 0 && (
      <ul class="runs-evidence runs-unchecked" aria-label="Unchecked">
        {lines.map((line) => (
          <li>{escapeInvisible(line)}</li>
        ))}
      </ul>
    )
  );
}

/** The label of a task, its meaning, and the measurements behind it. Nothing if the task has no label. */
export function EvidencePanel(props: Labelled & { readonly lines: readonly string[]; readonly actions?: Content }): View | null {
  const { label, lines, actions } = props;
  if (label === null) return null;
  return (
    <Panel title={<>Evidence {labelBadge(props)}</>} actions={actions}>
      <p>
        {LABELS[label][2]}
        {isOutdated(props) && (
          <b> The change was rebased or edited afterwards, and this evidence describes its earlier version.</b>
        )}
      </p>
      {evidenceList(lines.filter((line) => line !== '' && line !== label))}
    </Panel>
  );
}

export function evidenceList(lines: readonly string[]): Content {
  return (
    lines.length > 0 && (
      <ul class="runs-evidence" aria-label="Evidence">
        {lines.map((line) => (
          <li>{escapeInvisible(line)}</li>
        ))}
      </ul>
    )
  );
}

export function ReproductionTests({ reproduction: { tests, omitted } }: { readonly reproduction: Reproduction }): View {
  return omitted === null ? (
    <div class="code" role="group" aria-label="The tests of the reproduction" tabindex={0}>
      <Exact text={tests.replaceAll(/^(?:index|new file mode) .*\n/gm, '')} />
    </div>
  ) : (
    <p>The tests are not shown: {escapeInvisible(omitted)}</p>
  );
}

/** Both sides of a change that is held because it fails its reproduction. `said` is the last message of the change's agent. */
export function Disagreement({ reproduction, said }: { readonly reproduction: Reproduction; readonly said: string }): View {
  return (
    <div class="columns">
      <Panel title={`The reproduction, by ${escapeInvisible(reproduction.author)}`}>
        <p class="dim">Its author never saw the change. Either the change or these tests are wrong.</p>
        <ReproductionTests reproduction={reproduction} />
      </Panel>
      <Panel title="Its failure with the change">
        {reproduction.failure === '' ? (
          <p>It passes since its author corrected it. The evidence shows the correction.</p>
        ) : (
          <div class="code" role="group" aria-label="The failure of the reproduction" tabindex={0}>
            <Ansi text={reproduction.failure} />
          </div>
        )}
        {said !== '' && (
          <>
            <p class="dim">The last message of the agent that made the change:</p>
            <div class="review-message">
              <Markdown text={said} />
            </div>
          </>
        )}
      </Panel>
    </div>
  );
}
