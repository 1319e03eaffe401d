/**
 * The routes that show a change's images before and after it: the pictures that its checks took,
 * and the image files of its diff. They also show the images that people have attached.
 * An image is a `data:` URL inside JSON, so nothing that an agent wrote is ever served as a
 * document of the console's origin.
 */
import type { work } from '../../../../features/runs/contracts/index.ts';
import { Type } from '../../../../core/protocol/index.ts';
import {
  isImageFile,
  readImageFile,
  readPicture,
  readPictureList,
  readStoredImage,
} from '../../../../features/runs/history/stored-pictures.ts';
import { attemptEvidence } from '../../../shared/task-evidence.ts';
import type { ApiContext } from '../../context.ts';
import { notFound } from '../../errors.ts';
import { type Route, route } from '../../route.ts';
import {
  ATTEMPT_PARAMS,
  ATTEMPT_PATH,
  type AttemptAddress,
  CUMULATIVE,
  findAttempt,
  findChange,
} from './runs-attempts.ts';
import { findRun, RUN_PARAMS } from './runs-data.ts';
import { Count, orNull, Text } from './runs-schemas.ts';

const Image = Type.Object(
  {
    url: orNull(Type.String({ description: 'A `data:` URL of a PNG, JPEG, GIF or WebP image' })),
    omitted: orNull(Type.String({ description: 'Why there is no URL' })),
  },
  { title: 'Image' },
);
const ImagePair = Type.Object(
  { before: orNull(Image), after: orNull(Image) },
  { title: 'ImagePair' },
);
const Picture = Type.Object(
  {
    check: Text,
    path: Text,
    takenBy: Type.Enum(['tests', 'reproduction']),
    isFromNewTests: Type.Boolean({
      description: 'Whether the new tests took the earlier picture, on the code without the change',
    }),
  },
  { title: 'Picture' },
);

export const PICTURE_ROUTES: readonly Route[] = [
  route({
    id: 'getAttachedImage',
    method: 'GET',
    path: '/runs/:run/images/:name',
    summary: "Get an image that is attached to the run's tasks or to a reply",
    role: 'viewer',
    params: Type.Object({ ...RUN_PARAMS, name: Text }),
    response: Image,
    async handle({ context, params: { run, name } }) {
      const { view, fleet: runs } = await findRun(context, run);
      const owners = [view.run.spec, ...view.tasks.flatMap(({ messages = [] }) => messages)];
      const image = owners.flatMap(({ images = [] }) => images).find((one) => one.name === name);
      if (image === undefined) throw notFound(`run ${run} has no image ${name}`);
      return readStoredImage(runs.repository, run, image);
    },
  }),
  route({
    id: 'listPictures',
    method: 'GET',
    path: `${ATTEMPT_PATH}/pictures`,
    summary: "List the images that the checks write differently with an attempt's change",
    role: 'viewer',
    params: ATTEMPT_PARAMS,
    response: Type.Object(
      {
        items: Type.Array(Picture),
        unchanged: Count,
        leftOut: Type.Array(Type.Object({ path: Text, why: Text }), {
          description: 'The first of `leftOutTotal`',
        }),
        leftOutTotal: Count,
      },
      { title: 'Pictures' },
    ),
    async handle({ context, params }) {
      const { changed, leftOut, counts } = await findPictures(context, params);
      const items = changed.map(({ check, path, takenBy, isFromNewTests = false }) => ({
        check,
        path,
        takenBy,
        isFromNewTests,
      }));
      return {
        items,
        unchanged: counts?.unchanged ?? 0,
        leftOut,
        leftOutTotal: counts?.leftOut ?? 0,
      };
    },
  }),
  route({
    id: 'getPicture',
    method: 'GET',
    path: `${ATTEMPT_PATH}/pictures/:picture`,
    summary:
      'Get one of those images without and with the change, by its position in the list, from 0',
    role: 'viewer',
    params: Type.Object({ ...ATTEMPT_PARAMS.properties, picture: Count }),
    response: ImagePair,
    async handle({ context, params }) {
      const { changed, repository } = await findPictures(context, params);
      const picture = changed[params.picture];
      if (picture === undefined) {
        throw notFound(`attempt ${params.attempt} has no picture ${params.picture}`);
      }
      return readPicture(repository, params.run, picture);
    },
  }),
  route({
    id: 'getImageFile',
    method: 'GET',
    path: `${ATTEMPT_PATH}/image`,
    summary: 'Get a changed image file without and with the change',
    role: 'viewer',
    params: ATTEMPT_PARAMS,
    query: Type.Object({ path: Text, ...CUMULATIVE }),
    response: ImagePair,
    async handle({ context, params, query }) {
      const { repository, files, readPatch } = await findChange(context, params, query.cumulative);
      const at = files.findIndex((file) => file.path === query.path && isImageFile(file));
      if (at < 0) throw notFound(`attempt ${params.attempt} changed no image file ${query.path}`);
      return (
        (await readImageFile(repository, await readPatch(at, false))) ?? {
          before: null,
          after: null,
        }
      );
    },
  }),
];

async function findPictures(context: ApiContext, which: AttemptAddress) {
  const { fleet: runs, task, attempt } = await findAttempt(context, which);
  const counts = attemptEvidence(task, attempt)?.pictures;
  const list: work.PictureList = counts
    ? await readPictureList(runs.repository, which.run, counts)
    : { changed: [], leftOut: [] };
  return { ...list, counts, repository: runs.repository };
}
