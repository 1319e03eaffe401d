/** The evidence for a change, and the tests of a task's reproduction. */
import { Ansi } from '../../components/ansi.tsx';
import { Exact } from '../../components/exact.tsx';
import {
  Badge,
  type Content,
  Markdown,
  Panel,
  type Schema,
  type Tone,
  type View,
  escapeInvisible,
} from '../../ui.ts';
import './runs-evidence.css';

type Reproduction = NonNullable<Schema<'Task'>['reproduction']>;
type Requirement = Schema<'Task'>['requirements'][number];

/** `place` says whether the change is still the one that got the label. */
interface Labelled {
  readonly label: Schema<'Task'>['label'];
  readonly place?: Schema<'TaskPlace'> | null;
}

const LABELS: Readonly<
  Record<NonNullable<Labelled['label']>, readonly [word: string, tone: Tone, meaning: string]>
> = {
  confirmed: [
    'confirmed',
    'ok',
    'An independent reproduction passes, and screening found no reason for a hold.',
  ],
  verified: [
    'verified',
    'ok',
    "A test fails without the change and passes with it. Usually the change's own author wrote that test.",
  ],
  unverified: ['unproven', 'busy', 'No test shows that the task is done.'],
};

const isOutdated = ({ label, place }: Labelled): boolean =>
  place?.isChanged === true && label !== 'unverified';

export function labelBadge(change: Labelled): Content {
  if (change.label === null) return null;
  const [word, tone, meaning] = LABELS[change.label];
  return (
    <span class="runs-label" data-label={isOutdated(change) ? 'outdated' : word} title={meaning}>
      {isOutdated(change) ? (
        <Badge>{word}, changed since</Badge>
      ) : (
        <Badge tone={tone}>{word}</Badge>
      )}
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

const REQUIREMENTS: Readonly<Record<Requirement['status'], readonly [words: string, tone: Tone]>> =
  {
    shown: ['shown by a test', 'ok'],
    failing: ['failing', 'bad'],
    left: ['left to you', 'review'],
  };

interface SummaryProps extends Labelled {
  /** The label in a sentence. */
  readonly standing: string;
  readonly lines: readonly string[];
  readonly unchecked: readonly string[];
  readonly requirements?: readonly Requirement[];
}

/**
 * One line with the task's label and the first gap in its evidence. It opens to the requirements
 * and the measurements.
 */
export function EvidenceSummary(props: SummaryProps): View | null {
  const { label, standing, lines, unchecked, requirements = [] } = props;
  if (label === null) return null;
  const [word, , meaning] = LABELS[label];
  const isRequirement = (line: string): boolean =>
    requirements.some(({ text }) => line.includes(`: ${text}`));
  const headline = [standing.replace(new RegExp(`^${word}[;:]? ?`), ''), ...unchecked]
    .filter((part) => part !== '' && !isRequirement(part))
    .join('; ');
  return (
    <details class="runs-summary">
      <summary>
        {labelBadge(props)} <span>{escapeInvisible(headline || meaning)}</span>
      </summary>
      <div class="stack">
        <p>
          {meaning}
          {isOutdated(props) && (
            <b>
              {' '}
              The change was rebased or edited afterwards, and this evidence describes its earlier
              version.
            </b>
          )}
        </p>
        {requirements.length > 0 && (
          <ul class="runs-evidence" aria-label="Requirements">
            {requirements.map(({ text, status, why }) => (
              <li>
                <Badge tone={REQUIREMENTS[status][1]}>{REQUIREMENTS[status][0]}</Badge>{' '}
                {escapeInvisible(text)}{' '}
                {why !== '' && <span class="dim">({escapeInvisible(why)})</span>}
              </li>
            ))}
          </ul>
        )}
        {evidenceList(
          [standing, ...lines].filter(
            (line) => line !== '' && line !== label && !isRequirement(line),
          ),
        )}
      </div>
    </details>
  );
}

export function evidenceList(lines: readonly string[], label = 'Evidence'): Content {
  return (
    lines.length > 0 && (
      <ul class="runs-evidence" aria-label={label}>
        {lines.map((line) => (
          <li>{escapeInvisible(line)}</li>
        ))}
      </ul>
    )
  );
}

export function ReproductionTests({
  reproduction: { tests, omitted },
}: {
  readonly reproduction: Reproduction;
}): View {
  return omitted === null ? (
    <div class="code" role="group" aria-label="The tests of the reproduction" tabindex={0}>
      <Exact text={tests.replaceAll(/^(?:index|new file mode) .*\n/gm, '')} />
    </div>
  ) : (
    <p>The tests are not shown: {escapeInvisible(omitted)}</p>
  );
}

/**
 * Both sides of a change that is held because it fails its reproduction. `said` is the last message
 * of the change's agent.
 */
export function Disagreement({
  reproduction,
  said,
}: {
  readonly reproduction: Reproduction;
  readonly said: string;
}): View {
  return (
    <div class="columns">
      <Panel title={`The reproduction, by ${escapeInvisible(reproduction.author)}`}>
        <p class="dim">
          Its author never saw the change. Either the change or these tests are wrong.
        </p>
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

/** Both sides of a reviewer's objection that a test shows. */
export function Objection({ sections }: { readonly sections: Schema<'Task'>['objection'] }): View {
  return (
    <div class="columns">
      {sections.map(({ heading, text }) => (
        <Panel key={heading} title={escapeInvisible(heading)}>
          <div class="code" role="group" aria-label={heading} tabindex={0}>
            <Ansi text={text} />
          </div>
        </Panel>
      ))}
    </div>
  );
}
