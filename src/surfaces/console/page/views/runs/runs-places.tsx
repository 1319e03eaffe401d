/** Says where finished work is: on the run's own branch, or on the user's. */
import { exitText } from '../../../../../core/structures/plain-names.ts';
import {
  Badge,
  type Content,
  type Schema,
  type Tone,
  type View,
  escapeInvisible,
  formatInteger,
} from '../../ui.ts';
import { badge } from './runs-labels.tsx';
import { READY } from '../../../../../features/runs/contracts/stored-names.ts';

type Place = Schema<'TaskPlace'>;

const PLACES: Readonly<Record<Place['kind'], readonly [words: string, tone: Tone]>> = {
  'run-branch': ['ready on', 'review'],
  'user-branch': ['landed on', 'ok'],
  reverted: ['reverted on', 'bad'],
  missing: ['no longer on', 'bad'],
};

/** The badge of a task: its place if it is done, and otherwise its state. */
export function stateBadge(task: {
  readonly state: string;
  readonly place: Place | null;
  readonly isDismissed?: boolean;
}): View {
  const { state, place, isDismissed = false } = task;
  if (isDismissed && place?.kind !== 'user-branch') return badge('dismissed');
  if (state !== READY || place === null) return badge(state);
  const [words, tone] = PLACES[place.kind];
  return (
    <Badge tone={tone}>
      {words} {escapeInvisible(place.branch)}
    </Badge>
  );
}

/** The place of a run's task in a sentence. */
export function placeText({ kind, branch }: Place): string {
  const name = escapeInvisible(branch);
  return {
    'run-branch': `Ready on ${name}. Your checked-out branch does not have it.`,
    'user-branch': `Landed on your branch ${name}.`,
    reverted: `It was on your branch ${name}, and has been reverted there.`,
    missing: `Neither ${name} nor your checked-out branch has it any more.`,
  }[kind];
}

/**
 * Counts the tasks of a run that are only on its own branch, and those that the checked-out branch
 * has.
 */
export function placeBadges({
  run,
  landedOn,
  grouped: { onRunBranch, onUserBranch },
}: Pick<Schema<'Run'>, 'run' | 'landedOn' | 'grouped'>): Content {
  return [
    onRunBranch > 0 && (
      <Badge>
        {formatInteger(onRunBranch)} ready on skein/{run}
      </Badge>
    ),
    landedOn !== null && onUserBranch > 0 && (
      <Badge tone="ok">
        {formatInteger(onUserBranch)} landed on {escapeInvisible(landedOn.branch)}
      </Badge>
    ),
  ];
}

/**
 * How a run ended. Its `status` is the CLI's sentence, in which "landed" means the run's branch.
 */
export function runStatusText({ status }: Schema<'Run'>): string {
  return exitText(status);
}
