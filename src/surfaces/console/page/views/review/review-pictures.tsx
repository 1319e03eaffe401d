/**
 * Shows images without and with a change side by side: the pictures that its checks took, and the
 * image files of its diff.
 */
import { Exact } from '../../components/exact.tsx';
import {
  Empty,
  type Endpoint,
  endpoint,
  escapeInvisible,
  formatInteger,
  Load,
  Notice,
  plural,
  type Schema,
  useData,
  useState,
  type View,
} from '../../ui.ts';
import './review-pictures.css';

/** Further pictures load when they are opened. */
const OPEN_PICTURES = 10;

interface AttemptAddress {
  readonly run: string;
  readonly task: string;
  readonly attempt: number;
}

export function Pictures({ which }: { readonly which: AttemptAddress }): View {
  const found = useData(endpoint('/runs/{run}/tasks/{task}/attempts/{attempt}/pictures', which));
  const show = ({ items, unchanged, leftOut, leftOutTotal }: Schema<'Pictures'>): View => (
    <section class="stack pictures" aria-label="Pictures">
      {items.length === 0 ? (
        <Empty title="No picture changed">
          {unchanged > 0 && `The tests take ${plural(unchanged, 'picture')}.`}
        </Empty>
      ) : (
        <p class="dim">
          The change's own tests took these pictures, so they show what those tests chose to show.
          {unchanged > 0 && ` ${formatInteger(unchanged)} more did not change.`}
        </p>
      )}
      {leftOutTotal > 0 && (
        <Notice>
          <details>
            <summary>{plural(leftOutTotal, 'picture')} not kept</summary>
            {leftOut.map(({ path, why }) => (
              <div class="runs-text">
                <code>{escapeInvisible(path)}</code>: {why}
              </div>
            ))}
            {leftOutTotal > leftOut.length && (
              <div>and {formatInteger(leftOutTotal - leftOut.length)} more</div>
            )}
          </details>
        </Notice>
      )}
      {items.map((picture, at) => (
        <Picture key={at} {...{ which, picture, at }} />
      ))}
    </section>
  );
  return <Load of={found}>{show}</Load>;
}

function Picture(props: {
  readonly which: AttemptAddress;
  readonly picture: Schema<'Picture'>;
  readonly at: number;
}): View {
  const { which, picture, at } = props;
  const [isOpen, setOpen] = useState(at < OPEN_PICTURES);
  return (
    <details
      class="diff-file"
      open={isOpen}
      onToggle={(event) => setOpen(event.currentTarget.open)}
    >
      <summary>
        <b class="mono">
          <Exact text={picture.path} />
        </b>{' '}
        <span class="dim">
          taken by{' '}
          {picture.takenBy === 'reproduction' ? 'the reproduction' : escapeInvisible(picture.check)}
        </span>
      </summary>
      {isOpen && (
        <ImagePair
          source={endpoint('/runs/{run}/tasks/{task}/attempts/{attempt}/pictures/{picture}', {
            ...which,
            picture: at,
          })}
          path={picture.path}
          beforeLabel={picture.isFromNewTests ? 'Before: the new tests on the base' : 'Before'}
          absent={[
            'No test took this picture on the base.',
            'No test takes this picture any more.',
          ]}
        />
      )}
    </details>
  );
}

interface PairProps {
  readonly source: Endpoint<Schema<'ImagePair'>>;
  readonly path: string;
  readonly beforeLabel?: string;
  /** What to say of a side without an image. */
  readonly absent: readonly [before: string, after: string];
}

export function ImagePair({ source, path, beforeLabel = 'Before', absent }: PairProps): View {
  const found = useData(source);
  const [isLarge, setLarge] = useState(false);
  const show = ({ before, after }: Schema<'ImagePair'>): View =>
    before === null && after === null ? (
      <p class="dim">The image is the same.</p>
    ) : (
      <>
        <div class="image-pair" data-large={isLarge}>
          <Side label={beforeLabel} path={path} image={before} absent={absent[0]} />
          <Side label="After" path={path} image={after} absent={absent[1]} />
        </div>
        <button type="button" class="diff-expand image-size" onClick={() => setLarge(!isLarge)}>
          {isLarge ? 'Show side by side' : 'Show larger'}
        </button>
      </>
    );
  return <Load of={found}>{show}</Load>;
}

function Side(props: {
  readonly label: string;
  readonly path: string;
  readonly image: Schema<'Image'> | null;
  readonly absent: string;
}): View {
  const { label, path, image, absent } = props;
  const [size, setSize] = useState('');
  return (
    <figure>
      <figcaption>
        <b>{label}</b> <span class="dim">{size}</span>
      </figcaption>
      {image?.url == null ? (
        <div class="dim image-absent">
          {image === null ? absent : `Not shown: ${escapeInvisible(image.omitted ?? '')}.`}
        </div>
      ) : (
        <img
          src={image.url}
          alt={`${label}: ${escapeInvisible(path)}`}
          onLoad={({ currentTarget }) =>
            setSize(`${currentTarget.naturalWidth} × ${currentTarget.naturalHeight}`)
          }
          onError={() => setSize('the image is damaged')}
        />
      )}
    </figure>
  );
}
