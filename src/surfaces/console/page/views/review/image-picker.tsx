/** Lets a person attach images to a task or a reply. */
import type { Images } from '../../drafts.ts';
import { escapeInvisible, toast, useRef, type View } from '../../ui.ts';
import { UploadedImage } from './attached-images.tsx';

const IMAGES_MAX = 10;
const IMAGE_BYTES_MAX = 10 * 2 ** 20;
const TYPES = ['image/png', 'image/jpeg', 'image/gif', 'image/webp'];

export function ImagePicker({
  images,
  onChange,
}: {
  readonly images: Images;
  readonly onChange: (change: (images: Images) => Images) => unknown;
}): View {
  const input = useRef<HTMLInputElement>(null);
  const add = async (field: HTMLInputElement): Promise<void> => {
    const files = [...(field.files ?? [])];
    field.value = ''; // so that a removed file can be picked again
    const unusable = files.find(
      ({ type, size }) => !TYPES.includes(type) || size > IMAGE_BYTES_MAX,
    );
    if (unusable !== undefined) {
      return toast(
        `${escapeInvisible(unusable.name)} is not a PNG, JPEG, GIF or WebP image of at most 10 MiB.`,
        'bad',
      );
    }
    if (images.length + files.length > IMAGES_MAX) {
      return toast(`At most ${IMAGES_MAX} images can be attached.`, 'bad');
    }
    const added = await Promise.all(files.map(readImage));
    onChange((current) => [...current, ...added]);
  };
  return (
    <div class="row image-picker">
      <input
        ref={input}
        type="file"
        accept={TYPES.join()}
        multiple
        hidden
        onChange={(event) =>
          void add(event.currentTarget).catch(() => toast('The file cannot be read.', 'bad'))
        }
      />
      <button type="button" class="button" onClick={() => input.current?.click()}>
        Attach an image
      </button>
      {images.map((image) => (
        <div class="row">
          <UploadedImage {...image} />
          <span class="runs-text">{escapeInvisible(image.name)}</span>
          <button
            type="button"
            class="more"
            aria-label={`Remove ${escapeInvisible(image.name)}`}
            onClick={() => onChange((current) => current.filter((other) => other !== image))}
          >
            Remove
          </button>
        </div>
      ))}
    </div>
  );
}

function readImage(file: File): Promise<Images[number]> {
  return new Promise((resolve, reject) => {
    const reader = new FileReader();
    reader.addEventListener('load', () =>
      resolve({ name: file.name, base64: (reader.result as string).replace(/^[^,]*,/, '') }),
    );
    reader.addEventListener('error', () => reject(new Error(`${file.name} cannot be read`)));
    reader.readAsDataURL(file);
  });
}
