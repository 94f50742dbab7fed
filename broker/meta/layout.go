package meta

func (r *TopicRecord) layout(c *codec)        { c.untagged(keyTopic, &r.Name, &r.ID) }
func (r *RemoveTopicRecord) layout(c *codec)  { c.untagged(keyRemoveTopic, &r.ID) }
func (r *FeatureLevelRecord) layout(c *codec) { c.untagged(keyFeatureLevel, &r.Name, &r.Level) }
func (r *clearELRRecord) layout(c *codec)     { c.untagged(keyClearElr, &r.TopicName) }

func (*NoOpRecord) layout(c *codec)             { c.marker(keyNoOp) }
func (*beginTransactionRecord) layout(c *codec) { c.marker(keyBeginTransaction) }
func (*endTransactionRecord) layout(c *codec)   { c.marker(keyEndTransaction) }
func (*abortTransactionRecord) layout(c *codec) { c.marker(keyAbortTransaction) }

func (r *opaqueRecord) layout(c *codec) { c.out = append(c.out, r.Value...) }

func (r *ConfigRecord) layout(c *codec) {
	c.untagged(keyConfig, (*int8)(&r.Type), &r.Name, &r.Key, &r.Value)
}

func (r *ProducerIDsRecord) layout(c *codec) {
	c.untagged(keyProducerIDs, &r.BrokerID, &r.BrokerEpoch, &r.NextProducerID)
}

func (r *PartitionRecord) layout(c *codec) {
	c.frame(keyPartition, 2)
	c.fields(&r.Partition, &r.TopicID, &r.Replicas, &r.ISR, &r.RemovingReplicas, &r.AddingReplicas)
	c.fields(&r.Leader, &r.LeaderEpoch, &r.PartitionEpoch)
	if !c.reading && r.Directories == nil {
		// Kafka requires one directory per replica. The zero ID means unassigned.
		c.fields(new(make([]ID, len(r.Replicas))))
	} else if c.version >= 1 {
		c.fields(&r.Directories)
	}
	c.tags(
		tagged{0, &r.LeaderRecoveryState, r.LeaderRecoveryState != 0},
		tagged{1, &r.EligibleLeaders, r.EligibleLeaders != nil},
		tagged{2, &r.LastKnownELR, r.LastKnownELR != nil},
		tagged{uncleanTag, &r.UncleanEpoch, r.UncleanEpoch != 0},
		tagged{cutTag, &r.CutTo, r.CutTo != nil},
	)
	c.clearReserved(r.Directories)
}

func (r *PartitionChangeRecord) layout(c *codec) {
	c.frame(keyPartitionChange, 2)
	c.fields(&r.Partition, &r.TopicID)
	c.tags(
		tagged{0, &r.ISR, r.ISR != nil},
		tagged{1, &r.Leader, r.Leader != LeaderUnchanged},
		tagged{2, &r.Replicas, r.Replicas != nil},
		tagged{3, &r.RemovingReplicas, r.RemovingReplicas != nil},
		tagged{4, &r.AddingReplicas, r.AddingReplicas != nil},
		tagged{5, &r.LeaderRecoveryState, r.LeaderRecoveryState != -1},
		tagged{6, &r.EligibleLeaders, r.EligibleLeaders != nil},
		tagged{7, &r.LastKnownELR, r.LastKnownELR != nil},
		tagged{8, &r.Directories, r.Directories != nil},
		tagged{uncleanTag, &r.Unclean, r.Unclean},
		tagged{cutTag, &r.CutTo, r.CutTo != nil},
	)
	c.clearReserved(r.Directories)
}

// clearReserved completes a list of directory IDs that was read. Kafka uses small reserved IDs for replicas that are unassigned or
// whose log dir was lost. They become the zero ID.
func (c *codec) clearReserved(directories []ID) {
	for i, id := range directories {
		if c.reading && id.IsReserved() {
			directories[i] = ID{}
		}
	}
}

func (r *RegisterBrokerRecord) layout(c *codec) {
	c.frame(keyRegisterBroker, 3)
	c.fields(&r.BrokerID)
	if c.version >= 2 {
		c.fields(new(false)) // IsMigratingZkBroker
	}
	c.fields(&r.IncarnationID, &r.BrokerEpoch)
	list(c, &r.EndPoints, func(e *BrokerEndPoint) {
		c.fields(&e.Name, &e.Host, &e.Port, &e.SecurityProtocol)
		c.tags()
	})
	list(c, &r.Features, func(f *BrokerFeature) {
		c.fields(&f.Name, &f.Min, &f.Max)
		c.tags()
	})
	c.fields(&r.Rack, &r.Fenced)
	if c.version >= 1 {
		c.fields(&r.InControlledShutdown)
	}
	c.tags(tagged{0, &r.LogDirs, len(r.LogDirs) > 0})
}

func (r *BrokerRegistrationChangeRecord) layout(c *codec) {
	c.frame(keyBrokerRegistrationChange, 2)
	c.fields(&r.BrokerID, &r.BrokerEpoch)
	if c.key == keyFenceBroker || c.key == keyUnfenceBroker { // early versions of Kafka write these in place of this record
		c.tags()
		return
	}
	c.tags(
		tagged{0, &r.Fenced, r.Fenced != 0},
		tagged{1, &r.InControlledShutdown, r.InControlledShutdown != 0},
		tagged{2, &r.LogDirs, r.LogDirs != nil},
	)
}

func (r *UnregisterBrokerRecord) layout(c *codec) {
	c.untagged(keyUnregisterBroker, &r.BrokerID, &r.BrokerEpoch)
}
