// Package queues has the console's pages for work queues: the list, the form that creates one, and each queue's figures,
// settings, purge and deletion. The waiting jobs and the dead letters are on the pages of the queue's topics.
//
// The pages have no logic of their own: package tools/client/queues validates and makes every change.
package queues
