/**
 * Shows the images that a person has attached to a task or a reply, as thumbnails that open at full
 * size.
 */
import type { Images } from '../../drafts.ts';
import {
  Dialog,
  endpoint,
  escapeInvisible,
  IS_REPORT,
  useData,
  useState,
  type View,
} from '../../ui.ts';
import './review.css';

/** Images that a run has stored. A report has only their names. */
export function StoredImages({
  run,
  names,
}: {
  readonly run: string;
  readonly names: readonly string[];
}): View | null {
  if (names.length === 0) return null;
  return (
    <div class="row attached-images">
      {names.map((name) => (
        <StoredImage key={name} run={run} name={name} />
      ))}
    </div>
  );
}

/** Images that have not been sent yet. */
export function UploadedImages({ images }: { readonly images: Images }): View | null {
  if (images.length === 0) return null;
  return (
    <div class="row attached-images">
      {images.map((image) => (
        <UploadedImage {...image} />
      ))}
    </div>
  );
}

export function UploadedImage({ name, base64 }: Images[number]): View {
  // An `img` element takes the format from the content.
  return <Thumbnail name={name} url={`data:image/png;base64,${base64}`} />;
}

function StoredImage({ run, name }: { readonly run: string; readonly name: string }): View {
  const { data, problem } = useData(
    IS_REPORT ? null : endpoint('/runs/{run}/images/{name}', { run, name }),
  );
  if (data?.url != null) return <Thumbnail name={name} url={data.url} />;
  const why = data?.omitted ?? problem?.detail;
  return (
    <span class="dim">
      {escapeInvisible(why === undefined ? `Attached: ${name}` : `${name} is not shown: ${why}`)}
    </span>
  );
}

function Thumbnail({ name, url }: { readonly name: string; readonly url: string }): View {
  const [isOpen, setOpen] = useState(false);
  const shownName = escapeInvisible(name);
  return (
    <>
      <button
        type="button"
        class="thumbnail"
        title={`Open ${shownName}`}
        onClick={() => setOpen(true)}
      >
        <img src={url} alt={shownName} />
      </button>
      {isOpen && (
        <Dialog title={shownName} onClose={() => setOpen(false)}>
          <img class="opened-image" src={url} alt="The attachment at full size" />
          <div class="row end">
            <button type="button" class="button" onClick={() => setOpen(false)}>
              Close
            </button>
          </div>
        </Dialog>
      )}
    </>
  );
}
