// Package catalog describes the clusters in an object store, and removes the backups of those that have ended. It needs
// no running cluster. No node removes anything in the folder of another cluster (rule W6), so an operator's command
// does it.
//
// # Rules of a removal
//
// They hold for a whole folder and for a topic in it. They are checked before the operator is asked, and again after.
//
//   - F1: The folder is that of a cluster. Otherwise a wrong id would remove other files in the same bucket.
//   - F2: The cluster has written nothing for 15 minutes, by the clock of the store. A node that runs writes at least
//     every 5 minutes (rule H5).
//   - F3: No other cluster copies from the folder. The newest backup of its metadata shows that, also if it is stopped.
//     For the cluster that the command has asked, that backup must have the present metadata.
//   - F4: An ancestor, a descendant or another history of the cluster runs. Otherwise the folder may be the last backup
//     of a cluster that is lost, stopped or cut off, or whose restored node has not started yet. The store does not
//     show these cases, so the operator must say that the last backup shall go.
//   - F5: A note of the removal is written before the first deletion, and is deleted last. Each restore refuses a
//     folder with such a note. So an interrupted removal leaves nothing that looks whole. The same command finishes it.
package catalog
