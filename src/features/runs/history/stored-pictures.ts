/**
 * Reads the images that a review shows: the pictures of a change's evidence, and the image files of
 * its diff.
 */
import type { work } from '../contracts/index.ts';
import { errorMessage } from '../../../core/kernel/errors.ts';
import type { BlobRef } from '../../../core/ports/index.ts';
import { fileBlobs } from '../../../runtime/embedded/blobs.ts';
import { direct } from '../../../runtime/embedded/exec.ts';
import { repositoryPlaces } from '../../../runtime/embedded/places.ts';
import {
  hasImageName,
  IMAGE_BYTES_MAX,
  IMAGE_TOO_LARGE,
  imageFormat,
  NOT_AN_IMAGE,
} from '../agents/io/images.ts';
import { git, repositoryAt } from '../workspace/io/repository/git.ts';
import type { ChangedFile, FilePatch } from './changed-files.ts';

/** A `data:` URL, or the reason why there is none. */
export type ShownImage =
  | { readonly url: string; readonly omitted: null }
  | { readonly url: null; readonly omitted: string };

/** A side is null if there is no such image. */
export interface ImagePair {
  readonly before: ShownImage | null;
  readonly after: ShownImage | null;
}

export async function readPictureList(
  repository: string,
  run: string,
  { list }: work.Pictures,
): Promise<work.PictureList> {
  return JSON.parse(
    String(await fileBlobs(repositoryPlaces(repository).blobs(run)).get(list)),
  ) as work.PictureList;
}

export async function readPicture(
  repository: string,
  run: string,
  { before, after }: work.ChangedPicture,
): Promise<ImagePair> {
  const read = async (image: BlobRef | null): Promise<ShownImage | null> =>
    image && readStoredImage(repository, run, image);
  return { before: await read(before), after: await read(after) };
}

export function readStoredImage(
  repository: string,
  run: string,
  image: BlobRef,
): Promise<ShownImage> {
  const blobs = fileBlobs(repositoryPlaces(repository).blobs(run));
  return blobs.get(image).then(toShownImage, (error: unknown) => omit(errorMessage(error)));
}

export function isImageFile({ path, binary }: ChangedFile): boolean {
  return binary && hasImageName(path);
}

/**
 * Reads the two versions that a file's patch names. Returns null if it names none, as for a file
 * that was only renamed.
 */
export async function readImageFile(
  repository: string,
  diff: FilePatch,
): Promise<ImagePair | null> {
  const [, before, after] =
    ('patch' in diff && /^index ([0-9a-f]+)\.\.([0-9a-f]+)/m.exec(diff.patch)) || [];
  if (before === undefined || after === undefined) return null;

  const io = { exec: direct };
  const { commonDir } = await repositoryAt(io, repository);
  const read = async (id: string): Promise<ShownImage | null> => {
    if (/^0+$/.test(id)) return null;
    const found = await git(io, ['cat-file', 'blob', id], {
      cwd: commonDir,
      gitDir: commonDir,
      outputBytesMax: IMAGE_BYTES_MAX,
    });
    if (found.outputLimit) return omit(IMAGE_TOO_LARGE);
    return found.code === 0 ? toShownImage(found.bytes) : omit('it is not in the repository');
  };
  return { before: await read(before), after: await read(after) };
}

/**
 * The media type comes from the content and never from the name, so a page cannot pass for an
 * image.
 */
function toShownImage(content: Buffer): ShownImage {
  const format = imageFormat(content);
  if (format === undefined) return omit(NOT_AN_IMAGE);
  return {
    url: `data:image/${format === 'jpg' ? 'jpeg' : format};base64,${content.toString('base64')}`,
    omitted: null,
  };
}

function omit(why: string): ShownImage {
  return { url: null, omitted: why };
}
