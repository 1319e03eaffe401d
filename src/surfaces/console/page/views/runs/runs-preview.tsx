/** The button that starts a task's application, and the panel with its URL and its log. */
import { useLayoutEffect } from 'preact/hooks';
import { Ansi } from '../../components/ansi.tsx';
import {
  Action,
  Badge,
  endpoint,
  escapeInvisible,
  ExternalLink,
  IS_REPORT,
  Panel,
  post,
  type Schema,
  useLive,
  useMissingRoleReason,
  useRef,
  type View,
} from '../../ui.ts';
import { useHaltReason } from './runs-halted.tsx';
import { READY } from '../../../../../features/runs/contracts/stored-names.ts';

interface Props {
  readonly run: string;
  readonly task: Schema<'Task'>;
}
type Preview = Schema<'TaskPreview'>;

const TONES = {
  starting: 'busy',
  ready: 'ok',
  stopped: 'idle',
  idle: 'idle',
  halted: 'bad',
  failed: 'bad',
} as const;
/** The log follows new output while it is scrolled to within this many pixels of its end. */
const FOLLOW_PIXELS = 20;

export function PreviewButton({ run, task }: Props): View | null {
  const names = { run, task: task.rounds[0]! };
  const haltReason = useHaltReason(run);
  const state = usePreview({ run, task })?.state;
  if (state === 'starting' || state === 'ready') {
    return (
      <Action
        label="Stop preview"
        role="operator"
        run={() => post('/runs/{run}/tasks/{task}/preview/stop', names)}
      />
    );
  }
  if (task.state !== READY && task.state !== 'held') return null;
  return (
    <Action
      label="Preview"
      role="operator"
      disabled={haltReason}
      run={() => post('/runs/{run}/tasks/{task}/preview', names)}
    />
  );
}

export function PreviewPanel(props: Props): View | null {
  const preview = usePreview(props);
  if (preview === undefined || preview.state === 'none') return null;
  const { state, url, commit, command, detail } = preview;
  return (
    <Panel
      title="Preview"
      actions={<Badge tone={TONES[state]}>{state === 'ready' ? 'running' : state}</Badge>}
    >
      {url !== null && (
        <p class="runs-text">
          <ExternalLink href={url}>{url}</ExternalLink>{' '}
          <span class="dim">
            Unreviewed code. The link works only on the machine that runs Skein.
          </span>
        </p>
      )}
      {detail !== '' && state !== 'stopped' && <p class="runs-text">{escapeInvisible(detail)}</p>}
      {commit !== '' && (
        <p class="runs-text dim">
          <code>{escapeInvisible(command)}</code> at <code>{commit.slice(0, 7)}</code>
        </p>
      )}
      <Log {...preview} />
    </Panel>
  );
}

function Log({ log, isLogCut }: Preview): View {
  const element = useRef<HTMLDivElement>(null);
  const box = element.current;
  const isAtEnd =
    box === null || box.scrollHeight - box.scrollTop - box.clientHeight < FOLLOW_PIXELS;
  useLayoutEffect(() => {
    if (isAtEnd) element.current!.scrollTop = element.current!.scrollHeight;
  }, [log, isAtEnd]);
  return (
    <div
      class="code runs-preview-log"
      role="group"
      aria-label="Preview log"
      tabindex={0}
      ref={element}
    >
      {isLogCut && <div class="dim">Earlier output is not kept.</div>}
      {log === '' ? <span class="dim">No output</span> : <Ansi text={log} />}
    </div>
  );
}

function usePreview({ run, task }: Props): Preview | undefined {
  const mayRead = useMissingRoleReason('operator') === '' && !IS_REPORT;
  return (
    useLive(
      mayRead ? endpoint('/runs/{run}/tasks/{task}/preview', { run, task: task.rounds[0]! }) : null,
    ).data ?? undefined
  );
}
