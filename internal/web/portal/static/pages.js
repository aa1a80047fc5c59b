// The pages. Each has the pattern of its route, the paths of the API that it shows, and a view of the responses. A page
// that is fixed is not refreshed.

import { catalogPage } from './catalog.js';
import { deliveriesPath, deliveryPage, testPage } from './deliveries.js';
import { endpointList, endpointPage } from './endpoints.js';
import { catalogPath } from './test-events.js';
import { versionPage } from './versions.js';

export const pages = [
  { route: /^\/$/, paths: () => ['/endpoints'], view: endpointList },
  { route: /^\/event-types$/, paths: (_, query) => [catalogPath(query.get('version'))], view: catalogPage, fixed: true },
  {
    route: /^\/endpoints\/\w+\/version$/,
    paths: (path) => [path.replace(/\/version$/, ''), '/payload-versions'],
    view: versionPage,
  },
  {
    route: /^\/endpoints\/\w+$/,
    paths: (path, query) => [
      path, `${path}/statistics?range=${query.get('range') ?? ''}`, deliveriesPath(path, query), `${path}/tests`,
    ],
    view: endpointPage,
  },
  {
    route: /^\/endpoints\/\w+\/deliveries\/[\w-]+$/,
    paths: (path) => [path.split('/deliveries')[0], path],
    view: deliveryPage,
  },
  {
    route: /^\/endpoints\/\w+\/tests\/\d+$/,
    paths: (path) => [path.split('/tests')[0], path.replace(/\/\d+$/, '')],
    view: testPage,
    fixed: true,
  },
];
