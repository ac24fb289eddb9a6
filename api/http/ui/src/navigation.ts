// The pages, in the order of the menu, with the rights that each needs.
import type { ComponentType } from "preact";
import type { Place } from "./core/location";
import { isOperator, isOwner, may } from "./core/session";
import { Access } from "./pages/access";
import { Cluster } from "./pages/cluster";
import { Devices } from "./pages/devices";
import { Enrollments } from "./pages/enrollments";
import { Files } from "./pages/files";
import { Hubs } from "./pages/hubs";
import { Jobs } from "./pages/jobs";
import { Live } from "./pages/live";
import { Load } from "./pages/load";
import { Operations } from "./pages/operations";
import { Overview } from "./pages/overview";
import { Queries } from "./pages/queries";
import { Routes } from "./pages/routes";
import { Tunnels } from "./pages/tunnels";
import type { IconName } from "./parts/icon";

/** `name` is the first segment of the page's address, and its icon. */
export type Entry = [
  group: string,
  name: IconName,
  title: string,
  page: ComponentType<Place>,
  isOffered: () => boolean,
];

const reads = (): boolean => may("RegistryRead");
const serves = (): boolean => may("ServiceConnect");

export const PAGES: Entry[] = [
  ["", "overview", "Overview", Overview, reads],
  ["Fleet", "devices", "Devices", Devices, () => reads() || serves()],
  ["Fleet", "queries", "Queries", Queries, serves],
  ["Fleet", "jobs", "Jobs and rollouts", Jobs, serves],
  ["Fleet", "enrollments", "Enrollments", Enrollments, reads],
  ["Fleet", "tunnels", "Tunnels", Tunnels, serves],
  ["Data", "live", "Live", Live, serves],
  ["Data", "routes", "Routes", Routes, isOwner],
  ["Data", "load", "Lag and limits", Load, () => reads() || serves()],
  ["Data", "files", "Files", Files, serves],
  ["System", "operations", "Operations", Operations, reads],
  ["System", "cluster", "Cluster", Cluster, () => reads() || isOperator()],
  ["System", "hubs", "Hubs", Hubs, () => isOwner() || isOperator()],
  ["System", "access", "Access", Access, isOwner],
];
