// The pages, in the order of the menu, with the actions that each needs.
import type { ComponentType } from "preact";
import { isCustomer, mayOwn } from "./core/customers";
import type { Place } from "./core/location";
import { isOperator, isOwner, may } from "./core/session";
import { Access } from "./pages/access";
import { Alarms } from "./pages/alarms";
import { Cluster } from "./pages/cluster";
import { Configurations } from "./pages/configurations";
import { Devices } from "./pages/devices";
import { Enrollments } from "./pages/enrollments";
import { Files } from "./pages/files";
import { Fleet } from "./pages/fleet";
import { mayReadFleet } from "./pages/fleet/query";
import { Hubs } from "./pages/hubs";
import { Jobs } from "./pages/jobs";
import { Live } from "./pages/live";
import { Load } from "./pages/load";
import { Operations } from "./pages/operations";
import { Overview } from "./pages/overview";
import { Queries } from "./pages/queries";
import { Reports } from "./pages/reports";
import { Retained } from "./pages/retained";
import { Routes } from "./pages/routes";
import { Settings } from "./pages/settings";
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

const reads = (): boolean => may("read-devices");

export const PAGES: Entry[] = [
  ["", "overview", "Overview", Overview, reads],
  ["Fleet", "devices", "Devices", Devices, () => reads() || mayOwn("read-twins")],
  ["Fleet", "fleet", "Fleet values", Fleet, mayReadFleet],
  ["Fleet", "reports", "Reports", Reports, mayReadFleet],
  ["Fleet", "alarms", "Alarms", Alarms, () => mayOwn("read-twins")],
  ["Fleet", "queries", "Queries", Queries, () => may("read-twins")],
  ["Fleet", "jobs", "Jobs and rollouts", Jobs, () => may("read-jobs")],
  ["Fleet", "configurations", "Configurations", Configurations, () => may("read-configurations")],
  ["Fleet", "enrollments", "Enrollments", Enrollments, reads],
  ["Fleet", "tunnels", "Tunnels", Tunnels, () => may("manage-tunnels")],
  ["Data", "live", "Live", Live, () => may("read-events")],
  ["Data", "routes", "Routes", Routes, () => may("read-routing-health")],
  ["Data", "retained", "Retained messages", Retained, () => may("read-events")],
  ["Data", "load", "Lag and limits", Load, () => reads() || may("read-events")],
  ["Data", "files", "Files", Files, () => may("read-files")],
  ["System", "operations", "Operations", Operations, reads],
  ["System", "cluster", "Cluster", Cluster, () => reads() || isOperator()],
  ["System", "hubs", "Hubs", Hubs, () => isOwner() || isOperator()],
  ["System", "access", "Access", Access, isOwner],
  ["System", "settings", "Settings", Settings, isOwner],
];

/** Returns the page with this name. The empty name stands for the page on which the dashboard opens. */
export function pageNamed(name = ""): Entry | undefined {
  const wanted = name || (isCustomer() && "fleet");
  return wanted ? PAGES.find((entry) => entry[1] === wanted) : (PAGES.find((entry) => entry[4]()) ?? PAGES[0]);
}
